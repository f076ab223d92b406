//! What is shared of a run whose system is a user's file. Every made-up secret contains `Zq`, or `Yk` if it is not
//! to be found by way of the marked value `Zq`.

use super::{sharing::unpack, *};

const SYSTEM: &str = r#"
name: toy
program: toyd
files: [client.py]
options: {db-pass: Zq-default, cookie: Zq-cookie, pin: Zq1, greeting: hi, pw: Yk1, shared-key: Yk2}
secrets: [pin, ticket]
config:
  toy.conf: "requirepass Zq-redis\nrootpassword Zq-line\nmasterauth {db-pass}\n"
  toy.xml: "<password>Yk3</password>\nuser default on >Yk4 ~*\n"
  toy.yaml: "name: {node}\npassword: Zq-yaml\n"
start: PASSWORD={db-pass} toyd --secret "{cookie}"
write: MYSQL_PWD=Zq-env; TOKEN=$(cat t) curl -u admin:Zq-curl-user http://me:{pin}@{address}
join:
  - {run: toy add, capture: {token: 'token: (\S+)', ticket: '(.+)', invite: '(.+)'}}
  - start: true
  - run: |
      # greet the member
      printf '<%s>' {greeting} `echo x`
remove:
  - run: |
      rabbitmqctl add_user me Yk5; psql -c "CREATE USER me WITH PASSWORD 'Yk6'"
      REDISCLI_AUTH=Yk7 curl -H "Authorization: Token Yk8-of-a-header" {address}
sources: [{run: toy list}]
"#;
const CLIENT: &str = "token = reply['token']\npassword = 'Zq-client'\n";

/// The failed join of a released run, as if this system had made it.
fn folder_with_run() -> Folder {
    let folder = Folder::with_runs();
    let run = folder.at(GHOST);
    write(&run.join("system.yaml"), SYSTEM);
    write(&run.join("system/client.py"), CLIENT);
    let lists = ["db-pass=Zq_<a>,'Zq,pin=Zq", "greeting=it's,$HOME;"];
    let system = format!("{GHOST}/system.yaml");
    let dry = folder.answer(&format!(
        "run --dry-run --system {system} --set {}",
        lists.join(" --set ")
    ));
    edit(&run.join("meta.json"), |meta| {
        meta["system"] = json!("toy");
        meta["config"] = dry["config"].clone();
        meta["repeat"] = json!(["run", "--system", system, "--set", lists.join(",")]);
    });
    let captured = json!([
        ["ticket", "Zq t"],
        ["invite", "Zq-invitation"],
        ["id", "8e9e05c52164694d"]
    ]);
    write(&run.join("captured.json"), captured.to_string());
    let said = "8e9e05c52164694d has Zq t, Zq-invitation, Zq-curl-user, Zq_<a>,'Zq";
    write(&run.join("logs/n4/toy.log"), said);
    for file in ["history.jsonl", "verdict.json"].map(|name| run.join(name)) {
        write(
            &file,
            read(&file).replace("unexpected EOF", "Zq t Zq_<a>,'Zq"),
        );
    }
    folder
}

#[track_caller]
fn assert_no_secret(file: &Path) {
    let text = read(file);
    let leak = text
        .lines()
        .find(|line| (line.contains("Zq") || line.contains("Yk")) && !line.contains("sha256-"));
    assert_eq!(leak, None, "{}", file.display());
}

#[test]
fn an_export_loses_its_secrets_and_keeps_what_a_replay_needs() {
    let (folder, elsewhere) = (folder_with_run(), Folder::new());
    let exported = folder.answer("export 0263");
    assert_eq!(exported["replay_problem"], Value::Null);
    let unpacked = unpack(&folder, &exported, &elsewhere);
    for (name, _) in harness_run::files::tree(&unpacked).unwrap() {
        assert_no_secret(&unpacked.join(name));
    }
    for (name, kept) in [
        ("system.yaml", r"token: (\S+)"),
        ("system.yaml", "name: {node}"),
        (
            "system.yaml",
            r#"PASSWORD={db-pass} toyd --secret "{cookie}""#,
        ),
        (
            "system.yaml",
            "; TOKEN=$(cat t) curl -u admin:REDACTED http://me:{pin}@",
        ),
        ("system/client.py", "token = reply['token']"),
        ("meta.json", "pin=REDACTED,greeting=it's,$HOME;"),
        ("logs/n4/toy.log", "8e9e05c52164694d"),
    ] {
        let text = read(&unpacked.join(name));
        assert!(text.contains(kept), "{kept} in {text}");
    }
    elsewhere.command(&format!("replay --dry-run {}", unpacked.display()), 0);
    let warning = stderr(&folder.command("export 0263 --redact (.+)", 0));
    assert!(warning.contains("but not replayed"), "{warning}");
}

#[test]
fn the_system_of_a_killed_run_is_known_by_the_file_that_the_run_stored() {
    let folder = folder_with_run();
    let unknown = "which this harness does not know";
    let checked = |change: &dyn Fn(&mut Value)| {
        edit(&folder.at(GHOST).join("meta.json"), |meta| change(meta));
        let mut check = crate::support::harness();
        let output = check
            .args(["check", "--dry-run"])
            .arg(folder.at(GHOST))
            .output()
            .unwrap();
        stdout(&output) + &stderr(&output)
    };
    // A run records its checkers only as it ends.
    let text = checked(&|meta| meta["checkers"] = json!([]));
    assert!(!text.contains(unknown), "{text}");
    let text = checked(&|meta| meta["config"] = json!({}));
    assert!(text.contains(unknown), "{text}");
}

#[test]
fn summary_and_junit_have_no_secret() {
    let folder = folder_with_run();
    folder.command("report 0263", 0);
    for file in ["summary.md", "junit.xml"].map(|name| folder.at(GHOST).join(name)) {
        assert_no_secret(&file);
        assert!(read(&file).contains("db-pass=REDACTED,pin=REDACTED,greeting="));
    }
}

#[test]
fn a_command_of_an_issue_runs_as_the_step_did() {
    let text = stdout(&folder_with_run().command("issue 0263", 0));
    let mut blocks = text
        .split("```")
        .filter_map(|block| block.strip_prefix("sh\n"));
    let script = blocks.find(|block| block.contains("# greet")).expect(&text);
    let output = std::process::Command::new("sh")
        .args(["-c", script])
        .output();
    assert_eq!(stdout(&output.unwrap()), "<it's,$HOME;><x>");
}
