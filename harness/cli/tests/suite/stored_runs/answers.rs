//! Secrets that only the product's answers have.

use super::{sharing::unpack, *};

const RUN: &str = "run";
/// The nodes of the stored run. Each needs a log, or the run counts as damaged.
const NODES: usize = 6;
const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
/// Each secret has these letters. It is computed, since a secret in a file of the run would be learnt from that file.
const MARK: &str = "Zq7";

/// The answers to one read. The last member still has the secret from before a change.
fn reading(answer: &dyn Fn(&str) -> Value) -> Value {
    let (new, old) = (answer(&format!("{MARK}n")), answer(&format!("{MARK}o")));
    json!([[[MEMBERS[..2], {"success": new}], [MEMBERS[2..], {"success": old}]]])
}

/// Makes a stored run of the workload `api` in which the members differ only in secrets.
fn store_run(run: &Path) {
    copy(&golden("released").join(VALID), run);
    edit(&run.join("meta.json"), |meta| {
        meta["workload"] = json!("api");
        let phases = meta["phases"].as_array_mut().unwrap();
        phases.retain(|phase| phase["name"] != "final-reads");
    });
    fs::remove_file(run.join("verdict.json")).unwrap();
    let long = |secret: &str, times| secret.repeat(times);
    let reads = [
        (
            "/keys",
            reading(&|secret| json!({"secretAccessKey": long(secret, 8)})),
        ),
        (
            "/short",
            reading(&|secret| json!({"password": secret, "colour": "green"})),
        ),
        (
            "/long",
            reading(&|secret| json!({"token": long(secret, 100)})),
        ),
        (
            "/acl",
            reading(&|secret| json!([{"SecretID": long(secret, 4)}])),
        ),
        (
            "/env",
            reading(&|secret| json!({"name": "DB_PASSWORD", "value": format!("<{secret}> \"&")})),
        ),
    ];
    let mut lines = vec![json!({"format_version": 1})];
    for (number, (path, answers)) in reads.into_iter().enumerate() {
        let request =
            json!({"route": format!("GET {path}"), "variant": "", "method": "GET", "path": path});
        let query = json!({"request": request, "local": [], "varies": [], "is_placed": false});
        let call = json!({
            "number": number,
            "origin": {"send": "reads", "routes": path},
            "action": {"read": {"queries": [query], "pause_ms": 0}},
        });
        for (kind, value) in [("invoke", call), ("ok", answers)] {
            let index = lines.len() - 1;
            let time_ns = 1_000_000_000 + index;
            lines.push(json!({"index": index, "time_ns": time_ns, "process": 0, "type": kind, "f": "api-read", "value": value}));
        }
    }
    let history: String = lines.iter().map(|line| format!("{line}\n")).collect();
    write(&run.join("history.jsonl"), history);
    let log = format!("serving {}\n", long(&format!("{MARK}o"), 8));
    for node in 1..=NODES {
        write(&run.join(format!("logs/n{node}/app.log")), &log);
    }
}

#[track_caller]
fn assert_no_secret(name: &str, text: &str) {
    let leak = text
        .lines()
        .find(|line| line.contains(MARK) && !line.contains("sha256-"));
    assert_eq!(leak, None, "{name}");
}

/// The ids of the signatures, as the names of the run's checks have them.
fn checks_of(run: &Path) -> Vec<PathBuf> {
    let files = harness_run::files::tree(&run.join("harness-checks")).unwrap();
    files.into_iter().map(|(name, _)| name).collect()
}

#[test]
fn the_secrets_of_answers_are_in_nothing_that_is_meant_for_others() {
    let (folder, elsewhere) = (Folder::new(), Folder::new());
    let run = folder.at(RUN);
    store_run(&run);
    folder.command("check run", 1);
    assert!(read(&run.join("verdict.json")).contains(MARK));
    let checks = checks_of(&run);
    assert_eq!(checks.len(), 5);
    for check in &checks {
        assert_no_secret("a check", &read(&run.join("harness-checks").join(check)));
    }
    folder.command("report run --output page.html", 0);
    for name in ["report.html", "../page.html", "junit.xml", "summary.md"] {
        let text = read(&run.join(name));
        assert!(text.contains("secretAccessKey"), "{name}");
        assert_no_secret(name, &text);
    }
    assert_no_secret("the issue", &stdout(&folder.command("issue run", 0)));

    let unpacked = unpack(&folder, &folder.answer("export run"), &elsewhere);
    for (name, _) in harness_run::files::tree(&unpacked).unwrap() {
        assert_no_secret(&name.to_string_lossy(), &read(&unpacked.join(&name)));
    }
    assert!(read(&unpacked.join("history.jsonl")).contains("green"));

    fs::remove_dir_all(unpacked.join("harness-checks")).unwrap();
    elsewhere.command(&format!("check {}", unpacked.display()), 1);
    assert_eq!(
        checks_of(&unpacked),
        checks,
        "the members of the copy still differ"
    );
}
