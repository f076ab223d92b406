//! Lists the files of `systems` and `checks`, so that adding a built-in system or check is adding its files.

use std::{fs, io, path::Path};

const SYSTEMS: &str = "systems";
const CHECKS: &str = "checks";

/// The names of what is in a folder, in order and without hidden ones. A missing folder is empty.
fn names_in(folder: &str) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten() {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| !name.starts_with('.'));
    names.sort();
    Ok(names)
}

/// The YAML files, and the files of the folders beside them.
fn files_of_systems() -> io::Result<Vec<String>> {
    let mut files = Vec::new();
    for name in names_in(SYSTEMS)? {
        let Some(system) = name.strip_suffix(".yaml") else {
            continue;
        };
        for file in names_in(&format!("{SYSTEMS}/{system}"))? {
            if Path::new(SYSTEMS).join(system).join(&file).is_file() {
                files.push(format!("{system}/{file}"));
            }
        }
        files.push(name);
    }
    files.sort();
    Ok(files)
}

/// The common checks, and those of each system.
fn files_of_checks() -> io::Result<Vec<String>> {
    let of_systems = names_in(SYSTEMS)?.into_iter();
    let of_systems = of_systems.map(|system| format!("{SYSTEMS}/{system}/{CHECKS}"));
    let mut files = Vec::new();
    for folder in [CHECKS.to_owned()].into_iter().chain(of_systems) {
        let mut names = names_in(&folder)?;
        names.retain(|name| name.ends_with(".yaml"));
        files.extend(names.iter().map(|name| format!("{folder}/{name}")));
    }
    Ok(files)
}

/// The notes on the API of each system that has such a file.
fn files_of_apis() -> io::Result<Vec<String>> {
    let files = names_in(SYSTEMS)?
        .into_iter()
        .map(|system| format!("{system}/api.yaml"));
    Ok(files
        .filter(|file| Path::new(SYSTEMS).join(file).is_file())
        .collect())
}

/// Writes a table of these files in the folder `top`, each with its contents.
fn write_table(table: &str, top: &str, files: &[String]) -> io::Result<()> {
    let entries = files.iter().map(|file| {
        format!("({file:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/{top}/\", {file:?}))),\n")
    });
    let out = std::env::var_os("OUT_DIR").unwrap_or_default();
    let text = format!("&[{}]", String::from_iter(entries));
    fs::write(Path::new(&out).join(table), text)
}

fn main() -> io::Result<()> {
    println!("cargo:rerun-if-changed={SYSTEMS}");
    println!("cargo:rerun-if-changed={CHECKS}");
    write_table("systems.rs", SYSTEMS, &files_of_systems()?)?;
    write_table("api.rs", SYSTEMS, &files_of_apis()?)?;
    write_table("checks.rs", ".", &files_of_checks()?)
}
