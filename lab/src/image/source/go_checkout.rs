//! What a checkout of a Go module says about its build.
//!
//! The harness compiles it into a program of its own, whose `go.mod` is then the main one. Go would ignore the
//! checkout's workspace and `vendor` folder there, and test other code than the user builds, so those are refused.

use std::path::{Component, Path, PathBuf};

use harness_config::yaml;
use thiserror::Error;

const FILE_LIMIT_BYTES: u64 = 1 << 20;

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Unsupported {
    #[error("Go would build this module with {}, which the harness cannot follow; set GOWORK=off, and name other modules with `replace` in go.mod", .0.display())]
    Workspace(PathBuf),
    #[error(
        "Go would build this module from its vendor folder, which the harness cannot follow; set GOFLAGS=-mod=mod to build the versions of go.mod"
    )]
    Vendored,
    #[error(
        "go.mod replaces a module by {0}, which is outside the checkout; move that folder into the checkout, or name a published version"
    )]
    Outside(String),
}

/// The directives of a `go.mod` or `go.work`, each as its words. A line of a block begins with the block's verb.
fn directives(file: &Path) -> Vec<Vec<String>> {
    let text = yaml::read_text(file, FILE_LIMIT_BYTES).unwrap_or_default();
    let (mut all, mut block) = (Vec::new(), None);
    for line in text.lines() {
        let code = line.split("//").next().unwrap_or_default();
        let code = code.replace('(', " ( ");
        let words = code.split_whitespace();
        let words = Vec::from_iter(words.map(|word| word.trim_matches(['"', '`']).to_owned()));
        match &words[..] {
            [] => {}
            [verb, open] if open == "(" => block = Some(verb.clone()),
            [close] if close == ")" => block = None,
            _ => all.push(block.iter().cloned().chain(words).collect()),
        }
    }
    all
}

/// The path of the module at the top of this folder.
pub fn module_of(folder: &Path) -> Option<String> {
    let mut all = directives(&folder.join("go.mod")).into_iter();
    all.find_map(|words| match &words[..] {
        [verb, path] if verb == "module" => Some(path.clone()),
        _ => None,
    })
}

/// `-race` if the user's `GOFLAGS` ask for the race detector, and otherwise empty.
pub(in crate::image) fn race_flag() -> &'static str {
    let flags = std::env::var("GOFLAGS").unwrap_or_default();
    let mut names = flags
        .split_whitespace()
        .map(|flag| flag.trim_start_matches('-'));
    if names.any(|name| ["race", "race=true"].contains(&name)) {
        "-race"
    } else {
        ""
    }
}

/// Refuses a checkout for which `go build` would take other files than the harness does.
pub fn require_supported(checkout: &Path) -> Result<(), Unsupported> {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let workspace = match variable("GOWORK").as_str() {
        "off" => None,
        "" | "auto" => {
            let mut files = checkout.ancestors().map(|folder| folder.join("go.work"));
            files.find(|file| file.is_file())
        }
        named => Some(PathBuf::from(named)),
    };
    match workspace {
        Some(file) if changes_the_build(&file, checkout) => Err(Unsupported::Workspace(file)),
        _ => require_supported_copy(checkout),
    }
}

/// As [`require_supported`], for what the module's own files say.
pub(in crate::image) fn require_supported_copy(folder: &Path) -> Result<(), Unsupported> {
    let flags = std::env::var("GOFLAGS").unwrap_or_default();
    let ignores_vendor = flags.contains("-mod=mod") || flags.contains("-mod=readonly");
    if folder.join("vendor/modules.txt").exists() && !ignores_vendor {
        return Err(Unsupported::Vendored);
    }
    for words in directives(&folder.join("go.mod")) {
        let target = words.iter().skip_while(|word| *word != "=>").nth(1);
        if let Some(target) = target.filter(|target| leaves_its_folder(Path::new(target))) {
            return Err(Unsupported::Outside(target.clone()));
        }
    }
    Ok(())
}

/// A workspace of the checkout alone builds the same as no workspace.
fn changes_the_build(workspace: &Path, checkout: &Path) -> bool {
    let is_checkout = |used: &str| {
        let folder = workspace.with_file_name(used).canonicalize();
        folder.is_ok_and(|folder| folder == checkout)
    };
    directives(workspace).iter().any(|words| match &words[..] {
        [verb, used] if verb == "use" => !is_checkout(used),
        [verb, ..] => verb == "use" || verb == "replace",
        [] => false,
    })
}

fn leaves_its_folder(path: &Path) -> bool {
    let mut depth = 0;
    path.components().any(|part| {
        match part {
            Component::ParentDir => depth -= 1,
            Component::Normal(_) => depth += 1,
            _ => {}
        }
        depth < 0 || part == Component::RootDir
    })
}
