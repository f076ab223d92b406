//! Ledgers of the released commit 8534c11 can be healed: each script runs once, on its node.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::support::{Sim, SimClock};
use harness_core::fault::{decode, fold};
use harness_nemesis::exec::{JournalClock, Ledger, heal_ledger};
use serde::Deserialize;

/// The faults of a ledger that the released binary healed.
#[derive(Deserialize)]
struct Open {
    ledger: PathBuf,
    /// Number and label of each fault.
    open: Vec<(u32, String)>,
}

#[tokio::test(start_paused = true)]
async fn every_script_of_a_released_ledger_is_run_where_it_belongs() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../harness/cli/tests/golden/released");
    let files = ["open.jsonl", "b4ee8eed/open.jsonl", "0d743728/open.jsonl"];
    let frozen = files
        .map(|file| fs::read_to_string(folder.join(file)).expect(file))
        .concat();
    for line in frozen.lines() {
        let Open { ledger, open } = serde_json::from_str(line).expect("JSON");
        let name = ledger.display();
        let lines = decode(&fs::read(folder.join(&ledger)).expect("a ledger")).expect("a ledger");
        let sim = Sim::new(5);
        sim.world().takes_any_script = true;
        let (writer, clock): (Arc<dyn Ledger>, Arc<dyn JournalClock>) =
            (Arc::new(sim.clone()), Arc::new(SimClock::default()));
        let report = heal_ledger(&lines, &sim.nodes(), &writer, &clock, None).await;
        assert!(report.is_clean(), "{name}: {report:#?}");
        let healed: Vec<(u32, String)> = report
            .faults
            .iter()
            .map(|fault| (fault.fault, fault.label.clone()))
            .collect();
        assert_eq!(healed, open, "{name}");
        let records = fold(&lines);
        let heals = records.iter().filter(|record| record.needs_heal());
        let scripts: BTreeSet<(String, String)> = heals
            .flat_map(|record| &record.heals)
            .map(|heal| (heal.node.clone(), heal.script.clone()))
            .collect();
        for (node, script) in &scripts {
            let world = sim.world();
            let ran = world.scripts.iter();
            let times = ran.filter(|ran| (&ran.0, &ran.1) == (node, script)).count();
            assert_eq!(times, 1, "{name}: on {node}: {script}");
        }
    }
}
