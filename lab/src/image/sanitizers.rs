//! Makes a build with sanitizers run on the nodes. `harness/manual/branch.md` is the manual.
//!
//! - The nodes have no compiler, and so no runtime library of a sanitizer. The build of a checkout therefore gets a
//!   copy of each such library that its programs need.
//! - AddressSanitizer's library must be loaded before the C library. A program that is not instrumented itself, such as
//!   a Go program on an instrumented C library, does not do that. So the daemons get it in `LD_PRELOAD`.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use harness_core::frame::DAEMON_VARIABLES_FILE;
use object::{
    Endianness,
    elf::{DT_NEEDED, FileHeader64},
    read::elf::{Dyn as _, FileHeader as _},
};

use super::{ImageError, finish, own};
use crate::state::{self, StateError};

const ADDRESS_RUNTIME: &str = "libasan.so.";
/// How the sonames of gcc's runtime libraries begin. Clang links its own into the program.
const RUNTIMES: [&str; 4] = [
    ADDRESS_RUNTIME,
    "libubsan.so.",
    "libtsan.so.",
    "liblsan.so.",
];
/// Where the copies go in a build.
const RUNTIME_FOLDER: &str = "usr/local/lib/sanitizers";
/// Without a stack, a report of undefined behaviour names no function.
const COMMON_VARIABLES: &str = "UBSAN_OPTIONS=print_stacktrace=1\n";
/// The daemon's children inherit the preloaded library, and a shell or `tar` would report its own leaks at its exit.
const PRELOADED_OPTIONS: &str = "ASAN_OPTIONS=detect_leaks=0";

/// A runtime library that a file of a build is linked to.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NeededRuntime {
    soname: String,
    /// Whether the file is a shared library, which a program without instrumentation may load.
    is_for_library: bool,
}

/// Copies the runtime libraries that the files in `build` need from the image in which they were compiled.
pub(super) fn add_runtimes(build: &Path, builder: &Path) -> Result<(), ImageError> {
    let folder = build.join(RUNTIME_FOLDER);
    let of_builder = builder.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    for NeededRuntime { soname, .. } in needed_runtimes(build)? {
        let original = of_builder.join(&soname);
        // The build has made its own folders. A link among them could lead the copy anywhere on this machine.
        let mut inside = folder.ancestors().take_while(|path| *path != build);
        let has_link = inside.any(Path::is_symlink);
        let copy = folder.join(&soname);
        if has_link || copy.symlink_metadata().is_ok() || !original.is_file() {
            continue;
        }
        state::make_folder(&folder, 0o755)?;
        fs::copy(&original, copy).map_err(StateError::io("cannot copy", &original))?;
    }
    Ok(())
}

/// Writes the variables that daemons with these builds need into the image, if any build has a sanitizer.
pub(super) fn write_variables(builds: &[&Path], rootfs: &Path) -> Result<(), ImageError> {
    let mut needed = BTreeSet::new();
    for build in builds {
        needed.append(&mut needed_runtimes(build)?);
    }
    if let Some(text) = variables(&needed) {
        let file = DAEMON_VARIABLES_FILE.trim_start_matches('/');
        finish::write(rootfs, file, 0o644, &text)?;
    }
    Ok(())
}

fn variables(needed: &BTreeSet<NeededRuntime>) -> Option<String> {
    if needed.is_empty() {
        return None;
    }
    let preloaded = needed
        .iter()
        .find(|runtime| runtime.is_for_library && runtime.soname.starts_with(ADDRESS_RUNTIME));
    Some(match preloaded {
        Some(NeededRuntime { soname, .. }) => {
            format!("{COMMON_VARIABLES}LD_PRELOAD={soname}\n{PRELOADED_OPTIONS}\n")
        }
        None => COMMON_VARIABLES.to_owned(),
    })
}

fn needed_runtimes(build: &Path) -> Result<BTreeSet<NeededRuntime>, ImageError> {
    let mut needed = BTreeSet::new();
    let is_file = |path: &PathBuf| !path.is_symlink() && path.is_file();
    for path in own::entries(build)?.into_iter().filter(is_file) {
        let file = fs::File::open(&path).map_err(StateError::io("cannot read", &path))?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let sonames = linked_libraries(&file).unwrap_or_default().into_iter();
        let runtimes = sonames.filter(|soname| is_runtime(soname));
        needed.extend(runtimes.map(|soname| NeededRuntime {
            soname,
            is_for_library: name.contains(".so"),
        }));
    }
    Ok(needed)
}

/// The soname comes from a user's file, and becomes a path and a variable. So only a version may follow the name.
fn is_runtime(soname: &str) -> bool {
    let mut versions = RUNTIMES.iter().filter_map(|name| soname.strip_prefix(name));
    versions.any(|version| version.parse::<u32>().is_ok())
}

/// The sonames that an ELF file needs. `None` for any other file.
fn linked_libraries(file: &fs::File) -> Option<Vec<String>> {
    let data = &object::ReadCache::new(file);
    let header = FileHeader64::<Endianness>::parse(data).ok()?;
    let endian = header.endian().ok()?;
    let sections = header.sections(endian, data).ok()?;
    let (entries, strings_index) = sections.dynamic(endian, data).ok()??;
    let strings = sections.strings(endian, data, strings_index).ok()?;
    let needed = entries
        .iter()
        .filter(|entry| entry.tag32(endian) == Some(DT_NEEDED));
    let names = needed.filter_map(|entry| strings.get(entry.val32(endian)?).ok());
    let names = names.map(|name| String::from_utf8_lossy(name).into_owned());
    Some(names.collect())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// A build with one file, which is linked to a stand-in for a runtime library; and the image that has that.
    fn build_linked_to(soname: &str, file: &str) -> [tempfile::TempDir; 2] {
        let [build, builder] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let arch = std::env::consts::ARCH;
        let runtime = builder.path().join(format!("usr/lib/{arch}-linux-gnu"));
        let (runtime, output) = (runtime.join(soname), build.path().join(file));
        let link = |output: &Path, argument: &str| {
            fs::create_dir_all(output.parent().unwrap()).unwrap();
            let mut cc = Command::new("cc");
            cc.args(["-shared", "-Wl,--no-as-needed", argument]);
            cc.args(["-xc", "/dev/null", "-o"]).arg(output);
            assert!(cc.status().unwrap().success());
        };
        link(&runtime, &format!("-Wl,-soname,{soname}"));
        link(&output, runtime.to_str().unwrap());
        [build, builder]
    }

    fn variables_of(build: &Path) -> Option<String> {
        variables(&needed_runtimes(build).unwrap())
    }

    #[test]
    fn an_instrumented_library_gets_its_runtime_copied_and_preloaded() {
        let [build, builder] = build_linked_to("libasan.so.8", "usr/lib/libdb.so.0");
        add_runtimes(build.path(), builder.path()).unwrap();
        let copy = build.path().join(RUNTIME_FOLDER).join("libasan.so.8");
        assert!(copy.is_file());
        let variables = variables_of(build.path()).unwrap();
        assert!(variables.contains("LD_PRELOAD=libasan.so.8\n"));
    }

    #[test]
    fn an_instrumented_program_keeps_its_search_for_leaks_and_a_plain_build_gets_nothing() {
        let [program, _] = build_linked_to("libasan.so.8", "usr/bin/db");
        assert_eq!(variables_of(program.path()).unwrap(), COMMON_VARIABLES);
        let [plain, builder] = build_linked_to("libasan.so.8-other", "usr/lib/libdb.so.0");
        add_runtimes(plain.path(), builder.path()).unwrap();
        assert_eq!(variables_of(plain.path()), None);
        assert!(!plain.path().join(RUNTIME_FOLDER).exists());
    }
}
