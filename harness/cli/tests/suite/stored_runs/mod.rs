//! Signatures, and the commands that find, compare, share, serve and remove stored runs.

mod answers;
mod damage;
mod published;
mod sharing;
mod signatures;
mod story;
mod system_file;

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Output,
};

use crate::support::{Folder, expect_code, golden, harness, stderr, stdout};
use rustix::fs::{FlockOperation, flock};
use serde_json::{Value, json};

/// Runs of the released version, oldest first.
const GHOST: &str = "runs/lxd-membership-kill/20261218T020739Z-0263";
const VALID: &str = "runs/dqlite-set-none/20261218T023100Z-5a3b";
const CRASH: &str = "runs/dqlite-set-io-error+lose-writes/20261218T045214Z-04c9";
/// Users keep ids in their files of known signatures, so these must not change.
const GHOST_ID: &str = "5ae53999";
const CRASH_ID: &str = "cb98f7f2";

fn write(path: &Path, contents: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, contents).unwrap();
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

fn copy(from: &Path, to: &Path) {
    for (name, _) in harness_run::files::tree(from).unwrap() {
        write(&to.join(&name), fs::read(from.join(&name)).unwrap());
    }
}

fn edit(path: &Path, change: impl FnOnce(&mut Value)) {
    let mut value = serde_json::from_str(&read(path)).unwrap();
    change(&mut value);
    write(path, format!("{value:#}"));
}

/// The run counts as running while the result lives.
fn mark_running(run: &Path) -> fs::File {
    let marker = fs::File::create(run.join("running")).unwrap();
    flock(&marker, FlockOperation::LockExclusive).unwrap();
    marker
}

fn column(rows: &Value, key: &str) -> Vec<String> {
    let rows = rows.as_array().unwrap().iter();
    rows.map(|row| row[key].as_str().unwrap().to_owned())
        .collect()
}

impl Folder {
    fn with_runs() -> Self {
        let folder = Self::new();
        for run in [GHOST, VALID, CRASH] {
            copy(&golden("released").join(run), &folder.at(run));
        }
        folder
    }

    fn at(&self, path: &str) -> PathBuf {
        self.path().join(path)
    }

    #[track_caller]
    fn command(&self, line: &str, code: i32) -> Output {
        let mut command = harness();
        command.current_dir(self.path()).env("HARNESS_RESULTS", ".");
        let output = command.args(line.split_whitespace()).output().unwrap();
        expect_code(&output, code);
        output
    }

    #[track_caller]
    fn answer(&self, line: &str) -> Value {
        serde_json::from_slice(&self.command(&format!("{line} --json"), 0).stdout).unwrap()
    }

    /// The last digits of the ids that `list` prints.
    fn listed(&self, filters: &str) -> String {
        let ids = column(&self.answer(&format!("list {filters}")), "id");
        Vec::from_iter(ids.iter().filter_map(|id| id.rsplit('-').next())).join(" ")
    }

    fn index(&self) -> Value {
        let page = read(&self.at("index.html"));
        let data = page.split_once("id=\"data\">").unwrap().1;
        serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
    }
}

#[test]
fn a_remedy_names_the_results_folder() {
    let folder = Folder::with_runs();
    fs::create_dir(folder.at(".index-cache.json")).unwrap();
    let error = stderr(&folder.command("list --write-index", 255));
    assert!(error.contains("--write-index --results ."), "{error}");
}

#[test]
fn list_filters_before_it_limits() {
    let folder = Folder::with_runs();
    for (filters, ids) in [
        ("--failed", "04c9 0263"),
        ("--verdict valid,running", "5a3b"),
        ("--system lxd -n 1", "0263"),
        ("--workload set --failed", "04c9"),
        ("--since 2026-12-18T02:20", "04c9 5a3b"),
        ("--since 2026-12-19", ""),
        ("--signature sigsegv", "04c9"),
        ("--signature no-pending", "0263"),
        (&format!("--signature {}", &GHOST_ID[..4]), "0263"),
    ] {
        assert_eq!(folder.listed(filters), ids, "{filters}");
    }
    let line = stdout(&folder.command("list -n 1", 0));
    assert!(
        line.ends_with(&format!(
            "ago  {CRASH_ID} crashes: process died of SIGSEGV\n"
        )),
        "{line}"
    );
    assert!(stderr(&folder.command("list --since 7", 254)).contains("7d"));
    assert!(stderr(&folder.command("list --system lxdd", 254)).contains("lxd, "));
}

#[test]
fn list_and_explain_name_the_release_and_known_defects() {
    let folder = Folder::with_runs();
    let ghost = &folder.answer("list --system lxd")[0];
    assert_eq!(ghost["release"], "lxd 5.0.2-5+deb12u6");
    let title = &ghost["known"][GHOST_ID];
    assert_eq!(title, "A joiner that dies in cluster.Join stays pending");
    let known = &folder.answer(&format!("explain {GHOST_ID}"))[0]["details"];
    assert_eq!((&known["known_as"], &known["runs"]), (title, &json!("1")));
    // This entry has the signature's words, and no id. It needs a stack, which that release did not record.
    let known_as =
        || folder.answer(&format!("explain {CRASH_ID}"))[0]["details"]["known_as"].take();
    assert_eq!(known_as(), Value::Null);
    let backtraces = folder.at(CRASH).join("backtraces");
    fs::create_dir(&backtraces).unwrap();
    let stack = "Program terminated with signal SIGSEGV\n#1  0x1 in sendSnapshotGetCb ()\n";
    write(&backtraces.join("n1.txt"), stack);
    assert_eq!(
        known_as(),
        "A leader that cannot write an entry sends a snapshot that it does not have"
    );
    folder.command("explain 0123abcd", 254);
}

#[test]
fn any_unique_part_of_an_id_names_a_run() {
    let folder = Folder::with_runs();
    for part in ["5a3b", "T0231", "Z-5"] {
        assert_eq!(
            folder.answer(&format!("show {part}"))["run"],
            "20261218T023100Z-5a3b"
        );
    }
    assert!(stderr(&folder.command("show T02", 254)).contains("5a3b or 20261218T020739Z-0263"));
}

#[test]
fn compare_names_what_differs_and_nothing_else() {
    let folder = Folder::with_runs();
    edit(&folder.at(CRASH).join("meta.json"), |meta| {
        meta["system_versions"]["libraft2"] = json!("<img>")
    });
    let changed = folder.answer("compare 5a3b 04c9 -o page.html");
    assert_eq!(column(&changed["new"], "id"), [CRASH_ID]);
    assert!(
        changed["verdicts"]
            .as_array()
            .unwrap()
            .contains(&json!({"name": "crashes", "a": "valid", "b": "invalid"}))
    );
    for (list, name) in [
        ("configuration", "nemesis"),
        ("versions", "libraft2"),
        ("counts", "faults observed"),
        ("latency_ms", "add p99"),
    ] {
        assert!(
            column(&changed[list], "name").contains(&name.to_owned()),
            "{name}"
        );
    }
    let page = read(&folder.at("page.html"));
    assert!(page.contains(CRASH_ID) && !page.contains("<img>"));
    assert!(
        stdout(&folder.command("compare 04c9 5a3b", 0))
            .contains("invalid → valid: 0 new anomalies, 1 gone")
    );
    let unjudged = folder.answer("compare 0263 5a3b");
    assert_eq!(column(&unjudged["undecided"], "id"), [GHOST_ID]);
    let same = folder.answer("compare 04c9 04c9");
    assert_eq!(column(&same["common"], "id"), [CRASH_ID]);
    for list in ["new", "gone", "verdicts", "configuration", "versions"] {
        assert_eq!(same[list], json!([]), "{list}");
    }
}

#[test]
fn the_index_follows_run_check_and_prune() {
    let folder = Folder::with_runs();
    let has = |key: &str, value: Value| {
        folder.index()["runs"]
            .as_array()
            .unwrap()
            .iter()
            .any(|run| run[key] == value)
    };
    fs::remove_file(folder.at(CRASH).join("verdict.json")).unwrap();
    folder.command("run --system sim --workload set --time-limit 1", 0);
    assert!(has("system", json!("sim")) && has("verdict", Value::Null));
    // This run is in the cache by now.
    edit(&folder.at(VALID).join("meta.json"), |meta| {
        meta["suite"] = json!("</script>")
    });
    folder.command("check 04c9", 1);
    assert!(has("suite", json!("</script>")) && !has("verdict", Value::Null));
    folder.command("prune --keep failed", 0);
    assert_eq!(column(&folder.index()["runs"], "folder"), [CRASH, GHOST]);
    assert!(folder.latest().ends_with(CRASH));

    write(&folder.at("index.html"), "my page");
    folder.command("prune --keep 1", 0);
    folder.command("list --write-index", 254);
    assert_eq!(read(&folder.at("index.html")), "my page");
}

#[test]
fn the_index_links_to_campaigns_also_after_their_runs_are_pruned() {
    let folder = Folder::new();
    write(
        &folder.at("c.yaml"),
        "options: {system: sim, time-limit: 1}\nseeds: 1\nmatrix: [{workload: set}]\n",
    );
    folder.command("campaign c.yaml", 0);
    let before = folder.index();
    let pages = column(&before["campaigns"], "page");
    assert!(
        pages.len() == 1 && folder.at(&pages[0]).is_file(),
        "{pages:?}"
    );
    assert_eq!(before["campaigns"][0]["verdict"], "valid");
    folder.command("prune --keep 0", 0);
    assert_eq!(
        folder.index(),
        json!({"runs": [], "campaigns": before["campaigns"]})
    );
}

#[test]
fn prune_keeps_what_any_rule_keeps() {
    let folder = Folder::with_runs();
    let again = folder.at(GHOST).with_file_name("20261219T000000Z-aaaa");
    copy(&folder.at(GHOST), &again);
    edit(&again.join("meta.json"), |meta| {
        meta["id"] = json!("20261219T000000Z-aaaa");
        meta["started_wall_ns"] = json!(harness_run::clock::wall_ns());
    });
    for run in [GHOST, VALID, CRASH] {
        edit(&folder.at(run).join("meta.json"), |meta| {
            meta["started_wall_ns"] = json!(1)
        });
    }
    assert_eq!(folder.listed("--since 7d"), "aaaa");
    for (rules, removed) in [
        ("3", &[GHOST][..]),
        ("signatures", &[VALID, GHOST]),
        ("14d", &[CRASH, VALID, GHOST]),
        ("3,failed", &[]),
    ] {
        let removed: Vec<_> = removed.iter().map(|run| format!("./{run}")).collect();
        assert_eq!(
            folder.answer(&format!("prune --dry-run --keep {rules}"))["removed"],
            json!(removed),
            "{rules}"
        );
    }
    for bad in ["", "--keep 3m", "--keep 1.5", "--keep=-1", "--keep 0,faild"] {
        folder.command(&format!("prune {bad}"), 254);
    }
    assert_eq!(folder.listed(""), "aaaa 04c9 5a3b 0263");
}

#[test]
fn prune_leaves_running_runs_open_ledgers_and_other_folders() {
    let (folder, elsewhere) = (Folder::with_runs(), Folder::with_runs());
    let _running = mark_running(&folder.at(VALID));
    let ledger = folder.at(GHOST).join("ledger.jsonl");
    write(
        &ledger,
        String::from_iter(read(&ledger).split_inclusive('\n').take(2)),
    );
    write(&folder.at("runs/mine/notes/meta.json"), "{}");
    copy(&folder.at(CRASH), &folder.at("runs/mine/renamed"));
    symlink(
        elsewhere.at("runs/dqlite-set-none"),
        folder.at("runs/linked"),
    )
    .unwrap();
    symlink(elsewhere.path(), folder.at(CRASH).join("link")).unwrap();
    let pruned = folder.answer("prune --keep 0");
    assert!(
        pruned["protected"]
            .to_string()
            .contains("harness lab heal --run")
    );
    assert_eq!(folder.listed(""), "renamed notes 5a3b 0263");
    assert_eq!(elsewhere.listed(""), "04c9 5a3b 0263");
}
