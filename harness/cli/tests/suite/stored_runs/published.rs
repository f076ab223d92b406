//! What the workflows publish of a campaign whose system has marked values.
//!
//! The workflows' real scripts run on stored results. Only the command that would make the runs is replaced, by one
//! that prints the secrets. Then each byte of the uploads, the caches, the job's summary and its log is searched.

use std::{io::Read as _, os::unix::fs::PermissionsExt as _, process::Command};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use harness::{
    engine::{campaign::stored::StoredCampaign, results::known::KnownSignatures},
    report::campaign::{CampaignPlan, CampaignRun, exploration::Exploration},
};
use regex::bytes::Regex;

use super::*;

/// A failure shows so much of what precedes a leak.
const CONTEXT_BYTES: usize = 80;
const BUILD: &str = "/srv/state/images/.builds/done/0a/toy-1b";
const FINDING: &str = "finding-5ae53999.yaml";
const CORE: &str = "node-files/n4/crash.tar.gz";
const SYSTEM: &str = r#"
name: toy
program: toyd
files: [.pgpass, .erlang.cookie, conf]
options: {short: "@short@", pin: @pin@, word: @word@, long: "@long@", given: none}
secrets: [short, pin, word, long, given, ticket, conf/licence]
start: toyd {short} {pin} {long} {given}
write: toy -p{word}
join:
  - {run: toy add, capture: {ticket: '(.+)'}}
  - start: true
  - run: toy greet {short} {pin} {word} {long} {given}
remove: [{run: toy leave}]
sources: [{run: toy list}]
"#;
const STAND_IN: &str = r#"#!/bin/sh
case "$1 $2" in
  redact* | 'campaign export' | 'campaign merge') exec "$REAL" "$@" ;;
esac
ln -sfn "$CAMPAIGN" "$CAMPAIGN/../latest"
cat "$PRINTED" >&2
exit "$CODE"
"#;

/// The secrets by the names that stand for them in the texts above.
struct Planted(Vec<(&'static str, String)>);

impl Planted {
    /// Each test has its own seed. The letters are ones that follow each other in no page or program.
    fn new(seed: u64) -> Self {
        let mut state = seed;
        let mut draw = |start: &str, letters: &str, length: usize| {
            let drawn = (0..length).map(|_| {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1);
                char::from(letters.as_bytes()[(state >> 33) as usize % letters.len()])
            });
            start.chars().chain(drawn).collect::<String>()
        };
        Self(vec![
            ("short", draw("Q", "jqxz", 1)),
            ("pin", draw("9", "123456789", 5)),
            ("word", draw("q", "jqxz", 3)),
            ("long", draw("Xj*|`<#&", "jqxz", 8)),
            ("given", draw("Zj", "jqxz", 1)),
            ("ticket", draw("Zx", "jqxz", 1)),
            ("pgpass", draw("Zq", "jqxz", 1)),
            ("cookie", draw("JQ", "JQXZ", 6)),
            ("licence", draw("Xq ", "jqxz", 6)),
        ])
    }

    fn fill(&self, text: &str) -> String {
        let fill =
            |text: String, (name, value): &(_, String)| text.replace(&format!("@{name}@"), value);
        self.0.iter().fold(text.to_owned(), fill)
    }

    /// All of them, as a product might print them.
    fn said(&self) -> String {
        let all = Vec::from_iter(self.0.iter().map(|(_, value)| value.as_str()));
        let encoded = STANDARD.encode(self.fill("@short@\n"));
        self.fill(&format!("{} -p@word@ x@short@x {encoded}", all.join(" ")))
    }

    #[track_caller]
    fn assert_absent(&self, name: &str, bytes: &[u8]) {
        if bytes.starts_with(b"\x1f\x8b") {
            let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(bytes));
            for entry in archive.entries().unwrap() {
                let (mut entry, mut inner) = (entry.unwrap(), Vec::new());
                entry.read_to_end(&mut inner).unwrap();
                let name = format!("{name}:{}", entry.path().unwrap().display());
                assert!(!name.ends_with("captured.json"), "{name}");
                self.assert_absent(&name, &inner);
            }
            return;
        }
        // A page names its script by a digest, which may have any two letters.
        let digests = Regex::new(r"sha256-[\w+/]+").unwrap();
        let bytes = [
            name.as_bytes(),
            b"\n",
            &digests.replace_all(bytes, &b""[..]),
        ]
        .concat();
        let encoded = STANDARD.encode(self.fill("@short@\n"));
        // The end of the long value is the same however its markup is escaped.
        let ends = self
            .0
            .iter()
            .map(|(_, value)| value.rsplit('&').next().unwrap());
        let ends = Vec::from_iter(ends.chain([&*encoded]).map(regex::escape));
        let any = format!(r"(?-u)(?:^|\D)(?:{})(?:$|\D)", ends.join("|"));
        let leak = Regex::new(&any).unwrap().find(&bytes);
        let leak = leak.map(|found| {
            let start = found.start().saturating_sub(CONTEXT_BYTES);
            String::from_utf8_lossy(&bytes[start..found.end()])
        });
        assert_eq!(leak, None, "{name}");
    }

    #[track_caller]
    fn assert_absent_below(&self, path: &Path) {
        if path.is_file() {
            return self.assert_absent(
                &path.file_name().unwrap().to_string_lossy(),
                &fs::read(path).unwrap(),
            );
        }
        for (name, _) in harness_run::files::tree(path).unwrap() {
            self.assert_absent(
                &name.to_string_lossy(),
                &fs::read(path.join(&name)).unwrap(),
            );
        }
    }

    /// Writes `STEM.yaml` and its folder.
    fn write_system(&self, stem: &Path) {
        write(&stem.with_extension("yaml"), self.fill(SYSTEM));
        for (name, text) in [
            (".pgpass", "db:5432:*:me:@pgpass@\ndb:5433:*:me:@pgpass@\n"),
            (".erlang.cookie", "@cookie@"),
            ("conf/licence", "@licence@\n"),
            ("conf/public", "for all\n"),
        ] {
            write(&stem.join(name), self.fill(text));
        }
    }
}

/// A machine of GitHub, with the product's checkout as its current folder.
struct Runner {
    folder: Folder,
    planted: Planted,
}

impl Runner {
    fn new(seed: u64) -> Self {
        let (folder, planted) = (Folder::new(), Planted::new(seed));
        planted.write_system(&folder.at("toy"));
        write(&folder.at("bin/harness"), STAND_IN);
        fs::set_permissions(folder.at("bin/harness"), fs::Permissions::from_mode(0o755)).unwrap();
        Self { folder, planted }
    }

    /// Stores the failed join of a released run, as if this system had made it.
    fn store_run(&self, run: &Path) {
        let (planted, said) = (&self.planted, self.planted.said());
        copy(&golden("released").join(GHOST), run);
        planted.write_system(&run.join("system"));
        let set = planted.fill("given=@given@");
        let dry = self
            .folder
            .answer(&format!("run --dry-run --system ./toy.yaml --set {set}"));
        edit(&run.join("meta.json"), |meta| {
            meta["system"] = json!("toy");
            meta["config"] = dry["config"].clone();
            meta["repeat"] = json!(["run", "--system", run.join("system.yaml"), "--set", set]);
            meta["environment"][planted.fill("@short@")] = json!(said);
        });
        let captured = json!([["ticket", planted.fill("@ticket@")]]);
        write(&run.join("captured.json"), captured.to_string());
        let log = format!("{said}\n") + &planted.fill("a\\n@word@ \x1b[0m@word@\n");
        write(&run.join("logs/n4/toy.log"), log);
        write(&run.join(planted.fill("logs/n4/@cookie@.log")), "");
        write(&run.join(CORE), "a core");
        for file in ["history.jsonl", "verdict.json"].map(|name| run.join(name)) {
            write(&file, read(&file).replace("unexpected EOF", &said));
        }
        edit(&run.join("verdict.json"), |verdict| {
            verdict["results"][0]["figures"]["reply"] = json!(said);
        });
    }

    /// Stores a campaign of that run and of one that ended with an error. Returns its folder.
    fn store_campaign(&self, results: &Path, plan: Value) -> PathBuf {
        let (said, set) = (self.planted.said(), self.planted.fill("given=@given@"));
        let mut whole = json!(CampaignPlan::default());
        whole["name"] = json!("toy");
        whole["state"] = json!("complete");
        whole["runs"] = json!([{"configuration": 0, "seed": 1}, {"configuration": 0, "seed": 2}]);
        whole["configurations"] = json!([{
            "label": format!("toy · set {set}"), "system": "toy", "simulated": false,
            "options": {"system": "./toy.yaml", "set": set, "with-file": BUILD},
            "files": {"system": self.folder.at("toy.yaml")},
        }]);
        whole
            .as_object_mut()
            .unwrap()
            .extend(plan.as_object().unwrap().clone());
        let plan: CampaignPlan = serde_json::from_value(whole).unwrap();
        let numbers = Vec::from_iter(plan.own_runs().map(|(number, _)| number));
        let mut campaign =
            StoredCampaign::create(results, plan, KnownSignatures::default()).unwrap();
        for number in numbers {
            let folder = format!("runs/toy-{number}/20261218T020739Z-0263");
            self.store_run(&results.join(&folder));
            let mut run = json!(CampaignRun::default());
            run["number"] = json!(number);
            run["command"] = json!(format!(
                "harness run --system ./toy.yaml --set {set} --with-file {BUILD}"
            ));
            if number == 1 {
                run["verdict"] = json!("invalid");
                run["signatures"] = json!([{
                    "id": GHOST_ID, "words": said, "system": "toy", "checker": "logs", "kind": "leak",
                    "detail": said, "symptoms": [],
                }]);
            } else {
                run["reason"] = json!(format!(
                    "{said}; logs are in {}",
                    results.join(&folder).display()
                ));
            }
            run["folder"] = json!(folder);
            campaign
                .append(serde_json::from_value(run).unwrap())
                .unwrap();
        }
        campaign.write_reports().unwrap();
        let page = campaign.folder.join("report.html");
        write(
            &self.folder.at("printed"),
            format!("{said}\npage {}\n", page.display()),
        );
        campaign.folder
    }

    /// As [`Self::store_campaign`], with a finding.
    fn store_exploration(&self, results: &Path) -> PathBuf {
        let said = self.planted.said();
        let mut exploration = json!(Exploration::default());
        exploration["notes"] = json!([said]);
        exploration["findings"] = json!([{
            "id": GHOST_ID, "words": said, "is_known": false, "found_ms": 0, "episode": "join n4",
            "rate": {"seen": 0, "tries": 0}, "is_shrunk": false, "scenario": results.join(FINDING),
        }]);
        let folder = self.store_campaign(results, json!({"exploration": exploration}));
        self.planted.write_system(&folder.join("inputs-0a/system"));
        let set = self.planted.fill("given=@given@");
        let scenario = json!({
            "title": said,
            "options": {"system": "inputs-0a/system.yaml", "set": set, "with-file": BUILD},
            "reproduced": [{"signature": GHOST_ID}],
        });
        write(
            &folder.join(FINDING),
            serde_yaml::to_string(&scenario).unwrap(),
        );
        write(
            &folder.join("search.json"),
            json!({"notes": [said]}).to_string(),
        );
        write(&folder.join("episode-3.yaml"), &said);
        folder
    }

    /// Runs a script of `.github`, in which the search or the campaign exits with `code`. Returns its own exit code.
    fn script(&self, line: &str, campaign: &Path, code: i32) -> i32 {
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.github");
        let path = format!(
            "{}:{}",
            self.folder.at("bin").display(),
            std::env::var("PATH").unwrap()
        );
        let status = Command::new("sh")
            .args(["-c", &format!("{line} >>log 2>&1")])
            .current_dir(self.folder.path())
            .env("GITHUB", scripts)
            .env("CAMPAIGN", campaign)
            .env("CODE", code.to_string())
            .env("PRINTED", self.folder.at("printed"))
            .envs([
                ("PATH", &*path),
                ("REAL", env!("CARGO_BIN_EXE_harness")),
                ("NIGHTLY_HARNESS", "bin/harness"),
                ("CHANGE_SYSTEM", "./toy.yaml"),
                ("GITHUB_STEP_SUMMARY", "summary"),
            ])
            .status();
        status.unwrap().code().unwrap()
    }

    #[track_caller]
    fn step(&self, line: &str, campaign: &Path, code: i32) {
        let ended = self.script(&format!("\"$GITHUB\"/{line}"), campaign, code);
        assert_eq!(ended, code, "{line}: {}", read(&self.folder.at("log")));
    }

    /// Searches the summary, the log, and what the workflow's job uploads or caches. Returns the summary.
    #[track_caller]
    fn assert_publishes_no_secret(&self, workflow: &str, job: &str) -> String {
        let workflows = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.github/workflows");
        let workflow: Value = serde_yaml::from_str(&read(&workflows.join(workflow))).unwrap();
        let steps = workflow["jobs"][job]["steps"].as_array().unwrap().iter();
        let saving = steps.filter(|step| {
            let action = step["uses"].as_str().unwrap_or_default();
            action.contains("upload-artifact") || action.contains("cache/save")
        });
        let paths = Vec::from_iter(saving.map(|step| step["with"]["path"].as_str().unwrap()));
        assert!(!paths.is_empty());
        // That one has no file of a run; `the_cache_has_no_copy_of_the_checkout` tests it.
        for path in paths
            .into_iter()
            .filter(|path| *path != "images.tar")
            .chain(["log"])
        {
            self.planted.assert_absent_below(&self.folder.at(path));
        }
        let summary = fs::read_to_string(self.folder.at("summary")).unwrap_or_default();
        self.planted.assert_absent("summary", summary.as_bytes());
        for path in [&*self.folder.path().to_string_lossy(), BUILD] {
            assert!(!summary.contains(path), "{summary}");
        }
        summary
    }
}

fn unpack_results(archive: &Path, into: &Folder) {
    let archive = flate2::read::GzDecoder::new(fs::File::open(archive).unwrap());
    tar::Archive::new(archive).unpack(into.path()).unwrap();
}

#[test]
fn an_export_and_an_issue_have_no_marked_value() {
    let runner = Runner::new(1);
    let Runner { folder, planted } = &runner;
    runner.store_run(&folder.at(GHOST));
    let exported = folder.answer("export 0263");
    assert_eq!(exported["replay_problem"], Value::Null);
    planted.assert_absent_below(&folder.at(exported["archive"].as_str().unwrap()));
    planted.assert_absent("issue", &folder.command("issue 0263", 0).stdout);
    folder.command("report 0263", 0);
    for name in ["summary.md", "junit.xml"] {
        planted.assert_absent_below(&folder.at(GHOST).join(name));
    }
    let elsewhere = Folder::new();
    let unpacked = sharing::unpack(folder, &exported, &elsewhere);
    assert_eq!(read(&unpacked.join("system/conf/public")), "for all\n");
    assert!(read(&unpacked.join("README.md")).contains(".pgpass, conf/licence, given, long"));
}

#[test]
fn a_plain_marked_word_leaves_the_names_and_words_that_contain_it() {
    let mut runner = Runner::new(0);
    for (name, plain) in [("word", "pin"), ("short", "ember"), ("pin", "39")] {
        let planted = runner.planted.0.iter_mut().find(|(it, _)| *it == name);
        planted.unwrap().1 = plain.to_owned();
    }
    runner.planted.write_system(&runner.folder.at("toy"));
    runner.store_run(&runner.folder.at(GHOST));
    let (exported, elsewhere) = (runner.folder.answer("export 0263"), Folder::new());
    assert_eq!(exported["replay_problem"], Value::Null);
    let unpacked = sharing::unpack(&runner.folder, &exported, &elsewhere);
    assert!(read(&unpacked.join("logs/n4/toy.log")).starts_with("REDACTED REDACTED "));
    assert!(read(&unpacked.join("system.yaml")).contains("toyd {short} {pin} "));
    let meta = read(&unpacked.join("meta.json"));
    assert!(meta.contains("\"membership\"") && meta.contains("020739Z"));
}

#[test]
fn the_job_for_a_change_publishes_no_secret_and_its_finding_repeats_elsewhere() {
    let runner = Runner::new(2);
    let campaign = runner.store_exploration(&runner.folder.at("out/results"));
    runner.step("change/explore out", &campaign, 255);
    runner.step("change/pack out", &campaign, 0);
    let summary = runner.assert_publishes_no_secret("test-change.yml", "explore");
    for part in [
        "was not judged (exit code 255)",
        "page results/campaigns/",
        "logs are in results/runs/toy-2/",
        "--set given=REDACTED --source .",
        "before a replay: .erlang.cookie, .pgpass, conf/licence, given, long, pin, short, word",
    ] {
        assert!(summary.contains(part), "{part} in {summary}");
    }
    assert!(!summary.contains("left out results/"), "{summary}");

    let elsewhere = Folder::new();
    copy(&runner.folder.at("out/upload"), elsewhere.path());
    drop(runner);
    unpack_results(&elsewhere.at("results.tar.gz"), &elsewhere);
    write(&elsewhere.at("harness.yaml"), "build-command: make\n");
    let in_archive = format!(
        "results/campaigns/{}/{FINDING}",
        campaign.file_name().unwrap().display()
    );
    let page = read(&elsewhere.at("report.html"));
    assert!(
        page.contains(&format!("harness scenario run {in_archive}")) && !page.contains("--results")
    );
    for scenario in [FINDING, &in_archive] {
        let dry = elsewhere.answer(&format!("run --dry-run --scenario {scenario}"));
        assert_eq!(dry["settings"]["source"]["value"], ".");
        assert_eq!(dry["config"]["system_file"]["name"], "toy");
    }
    let run = elsewhere.at("results/runs/toy-1/20261218T020739Z-0263");
    assert!(run.join("report.html").is_file() && !run.join(CORE).exists());
    elsewhere.command(&format!("replay --dry-run {}", run.display()), 0);
}

#[test]
fn an_upload_has_the_files_of_nodes_on_request() {
    let (runner, elsewhere) = (Runner::new(0), Folder::new());
    let campaign = runner.store_exploration(&runner.folder.at("out/results"));
    let line = "CHANGE_WITH_NODE_FILES=true \"$GITHUB\"/change/pack out";
    assert_eq!(runner.script(line, &campaign, 0), 0);
    assert!(read(&runner.folder.at("summary")).contains("hold keys and are not redacted"));
    unpack_results(&runner.folder.at("out/upload/results.tar.gz"), &elsewhere);
    assert!(
        elsewhere
            .at("results/runs/toy-1/20261218T020739Z-0263")
            .join(CORE)
            .is_file()
    );
    let again = runner
        .folder
        .command("campaign export --results out/results -o out/upload", 254);
    assert!(stderr(&again).contains("name a new folder"));
}

#[test]
fn the_nightly_publishes_no_secret_and_its_shards_merge() {
    let runner = Runner::new(3);
    let out = runner.folder.at("results/nightly");
    for number in 1..=2 {
        let results = out.join(format!("shard-{number}"));
        let campaign =
            runner.store_campaign(&results, json!({"shard": {"number": number, "of": 2}}));
        runner.step(&format!("nightly/shard {number}/2"), &campaign, 0);
        runner.step(&format!("nightly/pack {number}"), &campaign, 0);
        fs::remove_dir_all(results).unwrap();
    }
    runner.assert_publishes_no_secret("nightly.yml", "shard");
    runner.step("nightly/merge", &out, 1);
    let summary = runner.assert_publishes_no_secret("nightly.yml", "merge");
    assert!(
        summary.contains("1 of 2 runs judged") && summary.contains(GHOST_ID),
        "{summary}"
    );

    let campaign = runner.store_exploration(&out.join("explored"));
    let kept = json!({"lines": [runner.planted.said()], "functions": {"joinToken": 3}});
    write(&out.join("carried/kept.json"), kept.to_string());
    runner.step("nightly/explore toy", &campaign, 1);
    runner.assert_publishes_no_secret("nightly.yml", "explore");
    let carried: Value = serde_json::from_str(&read(&out.join("carried/kept.json"))).unwrap();
    assert_eq!(carried["functions"], kept["functions"]);
}

#[test]
fn the_cache_has_no_copy_of_the_checkout() {
    let runner = Runner::new(0);
    write(&runner.folder.at("bin/sudo"), "#!/bin/sh\nexec \"$@\"\n");
    fs::set_permissions(
        runner.folder.at("bin/sudo"),
        fs::Permissions::from_mode(0o755),
    )
    .unwrap();
    let kept = [
        ".builds/done/a/toy/usr/toyd",
        ".builds/work/b/cache/object",
        "trixie-c/image.json",
    ];
    let others = [
        ".builds/work/b/src/toy.yaml",
        ".builds/work/b/build.log",
        "trixie-d/image.json",
        "trixie-d/rootfs/.harness-source",
    ];
    for name in kept.iter().chain(&others) {
        write(&runner.folder.at("first").join(name), "");
    }
    for (images, verb) in [("first", "save"), ("second", "restore")] {
        let line = format!("HARNESS_IMAGES={images} \"$GITHUB\"/change/cache {verb} images.tar");
        assert_eq!(
            runner.script(&line, Path::new(""), 0),
            0,
            "{}",
            read(&runner.folder.at("log"))
        );
    }
    let restored = harness_run::files::tree(&runner.folder.at("second")).unwrap();
    assert_eq!(
        Vec::from_iter(restored.iter().map(|(name, _)| name.to_str().unwrap())),
        kept
    );
}

#[test]
fn a_mark_that_names_nothing_is_refused() {
    let Runner { folder, planted } = Runner::new(0);
    write(
        &folder.at("toy.yaml"),
        planted.fill(SYSTEM).replace("conf/licence", "conf/license"),
    );
    let refusal = stderr(&folder.command("run --dry-run --system ./toy.yaml", 254));
    assert!(
        refusal.contains("secrets[6]") && refusal.contains("no option, captured value or file"),
        "{refusal}"
    );
}
