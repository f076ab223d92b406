use std::{fs, path::PathBuf};

use tempfile::TempDir;

use super::*;
use crate::options::file::ConfigFile;

/// A folder with these files, and a request that names it as its checkout.
fn checkout_with(files: &[(&str, &str)]) -> (TempDir, RunRequest) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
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
fn a_go_module_with_the_programs_of_its_system_needs_no_settings() {
    for (system, daemon, client, installed) in [
        ("lxd", "lxd", "lxc", "/usr/local/bin/lxd"),
        (
            "incus",
            "cmd/incusd",
            "cmd/incus",
            "/usr/libexec/incus/incusd",
        ),
    ] {
        let (folder, request) = checkout_with(&[
            ("go.mod", "module example.org/fork"),
            (&format!("{daemon}/main.go"), ""),
            (&format!("{client}/main.go"), ""),
        ]);
        let request = request.with("system", system);
        let checkout = Checkout::resolve(&request).unwrap().unwrap();
        let command = command_of(&checkout);
        assert!(
            command.contains(&format!("{installed} ./{daemon}\n")),
            "{command}"
        );
        assert!(command.ends_with(&format!(" ./{client}\n")), "{command}");
        assert_eq!(checkout.suite(), Some("forky"));
        assert!(checkout.settings.packages.contains(&"lxc-dev".to_owned()));

        fs::write(folder.path().join("harness.yaml"), "build-command: own").unwrap();
        let checkout = Checkout::resolve(&request).unwrap().unwrap();
        assert_eq!((command_of(&checkout), checkout.suite()), ("own", None));

        fs::remove_file(folder.path().join("harness.yaml")).unwrap();
        fs::remove_dir_all(folder.path().join(client)).unwrap();
        let refused = Checkout::resolve(&request).err().unwrap().message;
        assert!(refused.contains("say how it is built"), "{refused}");
    }
}

#[test]
fn the_file_of_a_lab_chooses_the_suite_only_if_it_names_one() {
    for (lab, suite) in [
        ("provider: lxc", Some("forky")),
        ("{provider: lxc, suite: trixie}", None),
    ] {
        let (folder, request) = checkout_with(&[
            ("harness.yaml", "{suite: forky, build-command: own}"),
            ("lab.yaml", lab),
        ]);
        let request = request.with("lab", folder.path().join("lab.yaml").to_string_lossy());
        assert_eq!(Checkout::resolve(&request).unwrap().unwrap().suite(), suite);
    }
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
