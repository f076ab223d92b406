//! `export`, `issue` and `serve`.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    process::{Child, Stdio},
};

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE},
};

use super::*;

/// Part of every planted secret, except one that is also the name of a source of membership.
const MARK: &str = "Zq7";

fn plant_secrets(run: &Path) {
    let options = json!({
        "bootstrap": "config:\n  core.trust_password: 'Zq7 \"quoted\" <Zq7>'\n  loki.auth.password: raft\n",
        "join": "cluster: { member_config: [{ key: powerflex.user.password, value: Zq7-member }] }",
        "environment": {"API_TOKEN": "Zq7-environment", "https_proxy": "http://me:Zq7p@proxy.invalid"},
        "arguments": ["--group", "root", "--password", "Zq7-argument"],
    });
    let file = run.join("lxd-options.yaml");
    write(
        &file,
        serde_yaml::to_string(&options).unwrap() + "# formerly Zq7-comment\n",
    );
    edit(&run.join("meta.json"), |meta| {
        meta["config"]["lxd"] = options.clone();
        meta["repeat"]
            .as_array_mut()
            .unwrap()
            .extend([json!("--lxd-options"), json!(file)]);
    });
    let ledger = read(&run.join("ledger.jsonl"))
        .replace("env LXD_DIR", "env API_TOKEN=Zq7-environment LXD_DIR");
    let header = json!({"format_version": 1, "config": {"lxd": options}});
    write(
        &run.join("ledger.jsonl"),
        format!("{header}\n{}", ledger.split_once('\n').unwrap().1),
    );
    for name in ["history.jsonl", "verdict.json"] {
        write(
            &run.join(name),
            read(&run.join(name))
                .replace("unexpected EOF", r#"Zq7 \"quoted\" <Zq7> and Zq7-envi…"#),
        );
    }
    let key = "-----BEGIN EC PRIVATE KEY-----\nZq7AAAAAAAAAAAAAAAAAAAAAAAA\nZq7=\n-----END EC PRIVATE KEY-----\n";
    write(&run.join("client.key"), key);
    let log = r#"level=error msg="tried raft and Zq7-member" body="{\"secret\":\"Zq7 x\"}" url=/1.0?secret=Zq7a&b=1
joining with eyJzZXJ2ZXJfbmFtZSI6Im40IiwiZq7In0= as Zq7-by-hand {"password": "Zq7 \" Zq7"}
"#;
    write(
        &run.join("logs/n4/lxd.log"),
        format!("{log}{key}last line\n"),
    );
    for stray in [".env", "notes/a.txt", "notes/b.txt", "logs/n4/.env"] {
        write(&run.join(stray), MARK);
    }
    write(&run.join("report.html"), MARK);
    write(&run.join("dump.db"), "\0Zq7");
    symlink(run.join("report.html"), run.join("link")).unwrap();
}

/// Returns the folder of the unpacked run.
pub(super) fn unpack(folder: &Folder, exported: &Value, elsewhere: &Folder) -> PathBuf {
    let archive = fs::File::open(folder.at(exported["archive"].as_str().unwrap())).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(archive))
        .unpack(elsewhere.path())
        .unwrap();
    elsewhere.at(exported["run"].as_str().unwrap())
}

#[test]
fn an_export_has_no_secret_and_works_elsewhere() {
    let (folder, elsewhere) = (Folder::with_runs(), Folder::new());
    let run = folder.at(GHOST);
    plant_secrets(&run);
    write(&run.join("lanes.yaml"), "# kept as it is\nlanes: []\n");
    let exported = folder.answer("export 0263 --redact Zq7-by-hand");
    assert_eq!(
        Vec::from_iter(exported["left_out"].as_object().unwrap().keys()),
        [
            ".env",
            "client.key",
            "dump.db",
            "link",
            "logs/n4/.env",
            "notes"
        ]
    );
    let id = exported["run"].as_str().unwrap();
    let unpacked = unpack(&folder, &exported, &elsewhere);
    for (name, _) in harness_run::files::tree(&unpacked).unwrap() {
        let text = read(&unpacked.join(&name));
        let leak = text
            .lines()
            .find(|line| line.contains(MARK) && !line.contains("sha256-"));
        assert_eq!(leak, None, "{}", name.display());
    }
    let log = read(&unpacked.join("logs/n4/lxd.log"));
    assert!(
        log.contains("tried REDACTED and") && log.ends_with("last line\n"),
        "{log}"
    );
    assert!(!read(&unpacked.join("lxd-options.yaml")).contains("raft"));
    assert!(read(&unpacked.join("report.html")).contains("cluster.Join"));
    assert!(read(&run.join("meta.json")).contains(MARK));
    for name in ["plan.json", "lanes.yaml"] {
        assert_eq!(read(&unpacked.join(name)), read(&run.join(name)));
    }

    drop(folder);
    let judged = stdout(&elsewhere.command(&format!("check {id}"), 1));
    assert!(
        judged.contains(GHOST_ID) && judged.matches("signature ").count() == 1,
        "{judged}"
    );
    let readme = read(&unpacked.join("README.md"));
    assert!(readme.contains("**as root**") && readme.contains("--untrusted"));
    let repeat = readme
        .lines()
        .find_map(|line| line.strip_prefix("    harness run "));
    elsewhere.command(&format!("run --dry-run {}", repeat.unwrap()), 0);
}

#[test]
fn an_export_has_no_secret_in_base64() {
    let (folder, elsewhere) = (Folder::with_runs(), Folder::new());
    let run = folder.at(CRASH);
    let body = "Zq7 is not a real key. ".repeat(8);
    let pem = format!("-----BEGIN EC PRIVATE KEY-----\n{body}\n-----END EC PRIVATE KEY-----\n");
    let der = [&b"\x30\x77\x02\x01\x01\x04\x20"[..], body.as_bytes()].concat();
    let bundle = STANDARD.encode(format!("{body}{pem}"));
    let wrapped = Vec::from_iter(bundle.as_bytes().chunks(76).map(String::from_utf8_lossy));
    let blocks = [
        STANDARD.encode(&pem),
        format!("file/{}", URL_SAFE.encode(&pem)),
        wrapped.join("\n"),
        STANDARD.encode(der),
        STANDARD.encode(format!("core.trust_password: {body}")),
    ];
    let harmless = STANDARD.encode(format!("-----BEGIN CERTIFICATE-----\n{body}"));
    let log = |blocks: &[String]| format!("a: {}; b: {harmless}\n", blocks.join("; a: "));
    write(&run.join("logs/n1/more.log"), log(&blocks));
    edit(&run.join("meta.json"), |meta| {
        meta["environment"]["blob"] = json!(blocks[2])
    });
    let history = read(&run.join("history.jsonl"));
    let nodes = format!(r#""node":"{}""#, blocks[0]);
    write(
        &run.join("history.jsonl"),
        history.replacen(r#""node":"n1""#, &nodes, 1),
    );
    let exported = folder.answer("export 04c9");
    assert_eq!(
        exported["redacted"],
        json!(["history.jsonl", "logs/n1/more.log", "meta.json"])
    );
    let unpacked = unpack(&folder, &exported, &elsewhere);
    assert_eq!(
        read(&unpacked.join("logs/n1/more.log")),
        log(&blocks.map(|_| "REDACTED".to_owned()))
    );
}

#[test]
fn no_output_replaces_a_stored_file() {
    let folder = Folder::with_runs();
    folder.command("report 5a3b", 0);
    write(&folder.at("campaigns/c/runs.jsonl"), "");
    symlink(folder.at(VALID).join("meta.json"), folder.at("link")).unwrap();
    let contents = || {
        let run = folder.at(VALID);
        let names = harness_run::files::tree(&run).unwrap().into_iter();
        Vec::from_iter(names.map(|(name, _)| (fs::read(run.join(&name)).unwrap(), name)))
    };
    let before = contents();
    for line in [
        format!("export 04c9 -o {VALID}/history.jsonl"),
        format!("export 04c9 -o {VALID}/report.html"),
        format!("export 04c9 -o {VALID}/views.jsonl"),
        "export 04c9 -o link".to_owned(),
        "export 04c9 -o campaigns/c/runs.jsonl".to_owned(),
        format!("compare 04c9 5a3b -o {VALID}/../../../{VALID}/verdict.json"),
        format!("report 04c9 --output {VALID}/ledger.jsonl"),
        format!("generate --operations 5 --output {VALID}/history.jsonl"),
    ] {
        let message = stderr(&folder.command(&line, 254));
        assert!(message.contains("name another file"), "{line}: {message}");
    }
    assert!(before == contents());
    write(&folder.at("earlier"), "an earlier archive");
    folder.command("export 04c9 -o earlier", 0);
    folder.command(&format!("export 04c9 -o {VALID}"), 0);
    folder.command(&format!("report 5a3b --output {VALID}/report.html"), 0);
}

#[test]
fn an_issue_has_versions_actions_expectation_witness_and_command() {
    let folder = Folder::with_runs();
    plant_secrets(&folder.at(GHOST));
    let text = stdout(&folder.command("issue 0263", 0));
    for part in [
        "- libraft2: 0.15.0-1",
        "kill subject: n4 at cluster.Join; healed at",
        "**Expected:** Database, truststore and raft",
        "n4 is killed at the entry of cluster.Join, and runs again at",
        "| database | PENDING | PENDING | PENDING |",
        "--lxd-options 20261218T020739Z-0263/lxd-options.yaml",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(
        !text.contains(MARK) && !text.contains("--workload membership"),
        "{text}"
    );
}

/// After this long, a server counts as hung.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

struct Server {
    process: Child,
    address: String,
}

impl Server {
    fn start(results: &Path) -> Self {
        let mut command = harness();
        command
            .args(["serve", "--port", "0", "--results"])
            .arg(results);
        let process = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut server = Self {
            process,
            address: String::new(),
        };
        let url = BufReader::new(server.process.stdout.take().unwrap())
            .lines()
            .next();
        server.address = url.unwrap().unwrap().split('/').nth(2).unwrap().to_owned();
        server
    }

    fn request(&self, line: &str, host: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        write!(stream, "{line} HTTP/1.1\r\nHost: {host}\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    fn get(&self, path: &str) -> String {
        self.request(&format!("GET /{path}"), &self.address)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn a_backtrace_is_shared_and_a_core_only_on_request() {
    let folder = Folder::with_runs();
    let (run, core) = (folder.at(GHOST), "node-files/n4/crash.tar.gz");
    write(&run.join(core), MARK);
    write(
        &run.join("backtraces/n4.txt"),
        "panic: Zq7\n#1 in <frame>\n",
    );
    assert!(stdout(&folder.command("issue 0263", 0)).contains("\n    #1 in <frame>\n"));
    for (flag, has_core) in [("", false), (" --with-node-files", true)] {
        let elsewhere = Folder::new();
        let exported = folder.answer(&format!("export 0263 --redact Zq7{flag}"));
        let copy = unpack(&folder, &exported, &elsewhere);
        assert_eq!(copy.join(core).exists(), has_core);
        assert!(read(&copy.join("README.md")).contains("hold keys"));
        let page = read(&copy.join("report.html"));
        assert!(page.contains("panic: REDACTED\n#1 in ") && !page.contains("<frame>"));
    }
    let answer = Server::start(folder.path()).get(&format!("{GHOST}/{core}"));
    assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
}

#[test]
fn an_issue_has_the_products_own_commands() {
    let text = stdout(&Folder::with_runs().command("issue 0263", 0));
    for part in ["On a member: `lxc cluster add n", "`pkill -KILL -x lxd`"] {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn serve_follows_a_run_and_stays_inside_the_results() {
    let (folder, outside) = (Folder::with_runs(), Folder::new());
    let server = Server::start(folder.path());
    assert!(server.address.starts_with("127.0.0.1:"));
    assert!(server.get("").contains(GHOST_ID));
    assert!(!server.get("index.json").contains(r#""running":true"#));
    fs::remove_file(folder.at(VALID).join("verdict.json")).unwrap();
    let _running = mark_running(&folder.at(VALID));
    assert!(server.get("index.json").contains(r#""running":true"#));
    let page = server.get(&format!("{VALID}/report.html"));
    assert!(page.contains("location.reload(), 5") && page.contains("RUNNING"));

    symlink(folder.at(CRASH), folder.at("runs/latest")).unwrap();
    let moved = server.get("runs/latest/");
    assert!(
        moved.contains("location: /runs/latest/report.html"),
        "{moved}"
    );

    write(&folder.at(CRASH).join("logs/n1/x.html"), "from a node");
    let log = server.get(&format!("{}/logs/n1/x.html", CRASH.replace('+', "%2B")));
    assert!(
        log.contains("text/plain") && log.ends_with("from a node"),
        "{log}"
    );

    write(&outside.at("file"), MARK);
    symlink(outside.path(), folder.at(GHOST).join("logs")).unwrap();
    let sibling = outside.path().file_name().unwrap().display();
    for path in [
        format!("../{sibling}/file"),
        format!("%2e%2e%2f{sibling}/file"),
        outside.at("file").display().to_string(),
        format!("{GHOST}/logs/file"),
        format!("{GHOST}/report.html"),
        "%".to_owned(),
    ] {
        assert!(server.get(&path).starts_with("HTTP/1.1 404"), "{path}");
    }
    assert!(
        server
            .request("GET /", "other.invalid")
            .starts_with("HTTP/1.1 403")
    );
    assert!(
        server
            .request("DELETE /", "localhost")
            .starts_with("HTTP/1.1 405")
    );
}

#[test]
fn stalled_requests_block_no_other_and_are_closed() {
    let folder = Folder::new();
    let server = Server::start(folder.path());
    let stall = |_| {
        let address = server.address.parse().unwrap();
        let mut stream = TcpStream::connect_timeout(&address, PATIENCE).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\nHo").unwrap();
        stream
    };
    // More than the server keeps open.
    let mut stalled: Vec<TcpStream> = (0..300).map(stall).collect();
    assert!(server.get("index.json").starts_with("HTTP/1.1 200"));
    let newest = stalled.last_mut().unwrap();
    newest.set_read_timeout(Some(PATIENCE)).unwrap();
    newest.read_to_end(&mut Vec::new()).unwrap();
}

#[test]
fn prune_does_not_delete_through_a_bind_mount() {
    let in_namespace = |script: &str| {
        let mut command = std::process::Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", script]);
        command
    };
    if !in_namespace("mount --bind /tmp /tmp")
        .status()
        .is_ok_and(|it| it.success())
    {
        return eprintln!("skipped: this user cannot make a mount namespace");
    }
    let folder = Folder::with_runs();
    write(&folder.at("mine/file"), MARK);
    fs::create_dir(folder.at(VALID).join("my data")).unwrap();
    let script =
        format!("mount --bind mine '{VALID}/my data' && \"$0\" prune --keep 0 --results .");
    let mut prune = in_namespace(&script);
    prune
        .arg(env!("CARGO_BIN_EXE_harness"))
        .current_dir(folder.path());
    let output = prune.output().unwrap();
    expect_code(&output, 0);
    assert!(stdout(&output).contains("my data is a mount point"));
    assert_eq!(read(&folder.at("mine/file")), MARK);
    assert_eq!(folder.listed(""), "5a3b");
}
