//! Stores a small run of `defects.yaml`, whose first lines describe the form.

use std::{collections::BTreeMap, fmt, fs, path::Path};

use harness_core::{
    facts::{FaultFacts, WitnessFacts},
    history::encode_header,
    meta::Meta,
    verdict::{CheckResult, Verdict, WITNESS_LIMIT},
};
use serde_json::{Value, from_value, json};

/// The checkers whose witnesses are about one node.
const OF_ONE_NODE: [&str; 2] = ["crashes", "logs"];

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn ns(seconds: &Value) -> u64 {
    seconds.as_u64().unwrap() * 1_000_000_000
}

pub fn store(text: &str, folder: &Path) {
    let run = SmallRun {
        fields: serde_yaml::from_str(text).unwrap(),
        folder,
    };
    run.store_meta();
    run.store_verdict();
    run.store_history();
    run.store_faults();
    run.store_node_files();
}

struct SmallRun<'a> {
    fields: Value,
    folder: &'a Path,
}

impl SmallRun<'_> {
    fn rows(&self, name: &str) -> &[Value] {
        items(&self.fields[name])
    }

    fn append(&self, name: &str, line: &dyn fmt::Display) {
        let path = self.folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let earlier = fs::read_to_string(&path).unwrap_or_default();
        fs::write(&path, format!("{earlier}{line}\n")).unwrap();
    }

    fn store_meta(&self) {
        let installed = self.fields["version"].as_str().unwrap().split(", ");
        let installed: Vec<_> = installed
            .map(|text| text.split_once(' ').unwrap())
            .collect();
        let versions: BTreeMap<_, _> = installed.iter().copied().collect();
        let node = |number: u8| {
            let exits = if number == 4 {
                self.exits()
            } else {
                Vec::new()
            };
            json!({"name": format!("n{number}"), "address": format!("10.0.0.{number}"), "exits": exits})
        };
        let final_reads = self.fields.get("final-reads");
        let phases = final_reads.map(|start| json!({"name": "final-reads", "start_ns": ns(start)}));
        let scenario = self
            .fields
            .get("scenario")
            .map(|name| json!({"name": name}));
        let meta = Meta {
            format_version: 1,
            system: installed[0].0.into(),
            system_versions: from_value(json!(versions)).unwrap(),
            nodes: from_value((1..=4).map(node).collect()).unwrap(),
            phases: from_value(phases.into_iter().collect()).unwrap(),
            config: json!({"scenario": scenario}),
            workload_options: self.fields["options"].clone(),
            ..Meta::default()
        };
        self.append("meta.json", &json!(meta));
        let steps = json!({"format_version": 1, "assertion_failed": false, "faults": [], "steps": self.rows("steps")});
        self.append("steps.json", &steps);
    }

    /// One for each witness of `crashes`. Its pid is the position of that witness.
    fn exits(&self) -> Vec<Value> {
        let all = self.rows("witnesses").iter().enumerate();
        let exit = |(pid, row): (usize, &Value)| {
            let has_core = row[4].get("signal").is_some();
            json!({"pid": pid, "code": row[4]["exit_code"], "core": has_core, "wall_ns": ns(&row[2]), "expected": false})
        };
        all.filter(|(_, row)| row[0] == "crashes")
            .map(exit)
            .collect()
    }

    /// Consecutive witnesses of one checker share its result.
    fn store_verdict(&self) {
        let mut results: Vec<CheckResult> = Vec::new();
        for (pid, row) in (0..).zip(self.rows("witnesses")) {
            let checker = row[0].as_str().unwrap();
            if results.last().is_none_or(|last| last.checker != checker) {
                let mut result = CheckResult::new(checker, Verdict::Invalid, "");
                result.figures = from_value(self.fields["figures"].clone()).unwrap_or_default();
                results.push(result);
            }
            let nodes = &["n1", "n4"][usize::from(OF_ONE_NODE.contains(&checker))..];
            let witness = json!({"kind": row[1], "title": "", "story": "", "nodes": nodes,
                "start_ns": ns(&row[2]), "end_ns": ns(&row[3]), "operations": row[5], "culprits": items(&row[6])});
            let mut facts: WitnessFacts = from_value(row[4].clone()).unwrap();
            facts.pid = Some(pid);
            let result = results.last_mut().unwrap();
            result.add_witness(from_value(witness).unwrap(), facts);
            result.witnesses.truncate(WITNESS_LIMIT);
        }
        self.append("verdict.json", &json!(harness_run::check::merge(results)));
    }

    fn store_history(&self) {
        self.append("history.jsonl", &encode_header().trim_end());
        self.append("views.jsonl", &json!({"format_version": 1}));
        for (process, row) in self.rows("operations").iter().enumerate() {
            let message = row[4].as_str();
            let error = message.map(|text| json!({"kind": "error", "message": text}));
            let end = if error.is_some() { "info" } else { "ok" };
            let result = row.get(5).unwrap_or(&row[1]);
            for (at, kind, value, error) in [(0, "invoke", &row[1], None), (1, end, result, error)]
            {
                let event = json!({"index": 2 * process + at, "time_ns": ns(&row[2 + at]), "process": process,
                    "type": kind, "f": row[0], "value": value, "error": error});
                self.append("history.jsonl", &event);
            }
            let view = json!({"sample": process, "source": "raft", "node": "n1", "start_ns": 0, "end_ns": ns(&row[2]),
                "members": [{"address": "10.0.0.4:8443", "raft_id": 4}], "raft": {"leader": self.fields["leader"]}});
            self.append("views.jsonl", &view);
        }
    }

    fn store_faults(&self) {
        self.append("ledger.jsonl", &json!({"format_version": 1}));
        for (id, row) in (1..).zip(self.rows("faults")) {
            let function = row[3].as_str().map(str::to_owned);
            let text = FaultFacts::text(|facts| facts.function = function);
            for (step, at) in [("intend", 1), ("observed", 1), ("healed", 2)] {
                let line = json!({"fault": id, "time_ns": ns(&row[at]), "wall_ns": 0, "step": step, "kind": row[0],
                    "label": "", "nodes": ["n4"], "heals": [], "evidence": [{"node": "n4", "text": text}]});
                self.append("ledger.jsonl", &line);
            }
        }
    }

    fn store_node_files(&self) {
        for row in self.rows("logs") {
            let (node, seconds, text): (String, u16, String) = from_value(row.clone()).unwrap();
            let stamp = format!("1970-01-01T00:{:02}:{:02}Z", seconds / 60, seconds % 60);
            self.append(&format!("logs/{node}/out.log"), &format!("{stamp} {text}"));
        }
        for frames in self.rows("stacks") {
            let frames = frames.as_str().unwrap();
            let stack = format!("Program terminated with signal SIGSEGV.\n{frames}");
            self.append("backtraces/n4.txt", &stack);
        }
    }
}
