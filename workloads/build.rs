//! Lists the files of `systems`, so that adding a built-in system is adding its files.

use std::{fs, io, path::Path};

const FOLDER: &str = "systems";

/// The YAML files, and the files of the folders beside them.
fn files() -> io::Result<Vec<String>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(FOLDER)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let Some(system) = name
            .strip_suffix(".yaml")
            .filter(|name| !name.starts_with('.'))
        else {
            continue;
        };
        for entry in fs::read_dir(Path::new(FOLDER).join(system))
            .into_iter()
            .flatten()
        {
            let entry = entry?;
            let file = entry.file_name().to_string_lossy().into_owned();
            if entry.file_type()?.is_file() && !file.starts_with('.') {
                files.push(format!("{system}/{file}"));
            }
        }
        files.push(name);
    }
    files.sort();
    Ok(files)
}

fn main() -> io::Result<()> {
    println!("cargo:rerun-if-changed={FOLDER}");
    let entries = files()?.into_iter().map(|file| {
        format!("({file:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/{FOLDER}/\", {file:?}))),\n")
    });
    let out = std::env::var_os("OUT_DIR").unwrap_or_default();
    fs::write(
        Path::new(&out).join("systems.rs"),
        format!("&[{}]", String::from_iter(entries)),
    )
}
