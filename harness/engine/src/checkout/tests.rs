use std::{fs, path::PathBuf};

use tempfile::TempDir;

use super::*;
use crate::options::file::ConfigFile;

/// A folder with these files, and a request that names it as its checkout.
fn checkout_with(files: &[(&str, &str)]) -> (TempDir, RunRequest) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let request = RunRequest::default().with("source", folder.path().to_string_lossy());
    (folder, request)
}

fn command_of(checkout: &Checkout) -> &str {
    match &checkout.settings.method {
        BuildChoice::Command(command) => command,
        BuildChoice::Module(module) => panic!("it is built as the module {module}"),
    }
}

#[test]
fn the_request_outranks_the_file_in_the_checkout() {
    let settings = "{suite: trixie, build-command: own, build-packages: [gcc, make]}";
    let (_folder, request) = checkout_with(&[("harness.yaml", settings)]);
    let checkout = Checkout::resolve(&request).unwrap().unwrap();
    assert_eq!(command_of(&checkout), "own");
    assert_eq!(checkout.suite(), Some("trixie"));

    let request = request
        .with("suite", "forky")
        .with("build-command", "given");
    let checkout = Checkout::resolve(&request).unwrap().unwrap();
    assert_eq!(command_of(&checkout), "given");
    assert_eq!(checkout.suite(), Some("forky"));
    assert_eq!(checkout.settings.packages, ["gcc", "make"]);
}

#[test]
fn a_scenario_can_say_how_to_build_on_the_suite_that_the_checkout_chose() {
    let scenario = "title: t\nreproduced: [{checker: crashes}]\n\
        suites: {forky: {options: {build-command: of-forky}}}";
    let (folder, request) = checkout_with(&[
        ("harness.yaml", "{suite: forky, build-command: own}"),
        ("s.yaml", scenario),
    ]);
    let request = request.with("scenario", folder.path().join("s.yaml").to_string_lossy());
    let checkout = Checkout::resolve(&request).unwrap().unwrap();
    assert_eq!(command_of(&checkout), "of-forky");
}

#[test]
fn a_built_request_names_no_checkout_even_if_its_file_does() {
    for (config, source_afterwards) in [("{}", None), ("source: elsewhere", Some(NO_FILE))] {
        let (folder, mut request) = checkout_with(&[("c.yaml", config)]);
        request.config = ConfigFile::Named(folder.path().join("c.yaml"));
        let checkout = Checkout::resolve(&request.with("build-command", "make"));
        let builds = BuildPaths::from_iter([PathBuf::from("/a, b/build")]);
        let built = checkout
            .unwrap()
            .unwrap()
            .replaced_by(builds.clone(), Suite::Trixie, None);

        let source = built.request.options.get("source");
        assert_eq!(source.and_then(|value| value.as_str()), source_afterwards);
        let resolved = resolve(&built.request).unwrap();
        assert!(resolved.checkout.is_none());
        let values = resolved.options.values;
        assert_eq!(BuildPaths::beside_checkout(&values), builds);
        assert_eq!(values.text("suite"), Some("trixie"));
        assert_eq!(values.get("build-command"), None);
    }
}
