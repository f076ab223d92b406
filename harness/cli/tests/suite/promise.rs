//! A product's promise: which statements are refused, and what a stored run is judged by.

use std::{fs, process::Output};

use harness_core::{
    format::{self, Format},
    verdict::{CheckInput, Unlimited, Verdict},
};

use crate::support::{Folder, expect_code, harness, stderr, stdout};

fn within(folder: &Folder, line: &str) -> Output {
    let mut command = harness();
    command
        .current_dir(folder.path())
        .env("HARNESS_STATE", folder.path());
    command.args(line.split_whitespace()).output().unwrap()
}

/// The end of a system's file, flags, and a part of the error.
const CONTRADICTIONS: &str = r#"[append]}, model: serialisable | | did you mean serializable?
[append, register]}, model: serializable | | mine.yaml:1:95: model: serializable allows the stale
[bank]} | --model=read-committed | wrong totals
[append]} | --model=linearizable | nothing about transactions
[queue]} | --model=serializable | no checker of this workload
[set], fresh-reads: true} | --model=causal | the system has fresh-reads
[counter], fresh-reads: false}, model: linearizable | | fresh-reads is false
[set]}, model: linearizable | --checker-options={"set":{"linearizable":false}} | makes it true
[append]}, checker-options: {append: {model: causal}} | --model=prefix | makes it "prefix"
[queue]}, checker-options: {total-queue: {twice: true}} | | unknown field `twice`
[queue]} | --checker-options={"bank":{}} | no options for the checker "bank"
[queue]} | --checker-options={"at_least_once":true} | write JSON such as
[set]} | --workload=counter | mine does not offer counter"#;

#[test]
fn a_contradiction_is_refused_without_a_lab() {
    let folder = Folder::new();
    for line in CONTRADICTIONS.lines() {
        let parts = Vec::from_iter(line.split('|').map(str::trim));
        let head = "name: mine, program: x, start: x, write: x, client: {run: x, workloads:";
        let file = format!("{{{head} {}}}", parts[0]);
        fs::write(folder.path().join("mine.yaml"), file).unwrap();
        let command = format!("run --system=mine.yaml --dry-run {}", parts[1]);
        let output = within(&folder, &command);
        expect_code(&output, 254);
        assert!(stderr(&output).contains(parts[2]), "{}", stderr(&output));
    }
}

#[test]
fn snapshot_isolation_allows_write_skew_but_no_lost_update() {
    use Verdict::{Invalid, Valid};
    for (model, of_skew) in [("snapshot-isolation", Valid), ("serializable", Invalid)] {
        let folder = Folder::new();
        let run = "run --system=sim --workload=append --time-limit=200ms --results=. --model";
        let printed = stdout(&within(&folder, &format!("{run} {model}")));
        assert!(printed.contains(&format!("append as {model}")), "{printed}");
        let again = stdout(&within(&folder, "check latest --results=. --json"));
        assert!(again.contains(&format!(r#""model":"{model}""#)), "{again}");

        let meta = serde_json::from_value(folder.json("meta.json")).unwrap();
        let checkers = harness_workloads::judges::checkers(&meta).unwrap();
        let checker = checkers.iter().find(|one| one.name() == "append").unwrap();
        for (key, expected) in [(2, of_skew), (1, Invalid)] {
            let mut text = String::new();
            for kind in ["invoke", "ok"] {
                for (process, read, written) in [(1, 1, key), (2, key, 1)] {
                    text += &format!(
                        "{{:process {process} :type :{kind} :f :txn :value [[:r {read} nil] [:append {written} {process}]]}}\n"
                    );
                }
            }
            let history = format::read(text.as_bytes(), Format::Edn).unwrap();
            let result = checker.check(&CheckInput::of_history(&history, &meta), &Unlimited);
            assert_eq!(result.verdict, expected, "{model}: {}", result.summary);
        }
    }
}
