//! Damage beside a known defect, and damage beside each excuse.

use std::collections::BTreeSet;

use harness_core::{
    event::OpError,
    facts::Clue,
    fault::FaultRecord,
    history::Outcome::{self, Info, Ok as Acknowledged},
    holdings::{
        AUDIT, Action, Audit, FAILED, FirstHoldings,
        HoldingsSource::{self, Api, Database, Disk, Processes, StorageRows, Use},
        ListedMember, MemberStatus,
        ObjectKind::{self, Image, Instance, Member, Network, Pool},
        ProcedureResult, Request, Sighting, SourceReading, USE,
    },
    membership::{JOIN, REMOVE},
    meta::{
        observed::Observed,
        record::{Measurements, RunSettings},
    },
    operation::{ClusterChange, Effect, OperationKind},
    verdict::{CheckResult, Checker as _, Unlimited, Verdict},
};
use serde_json::{Value, json};

use super::HoldingsChecker;
use crate::{registry, selftest::family::SimulatedRun, verify::Verification};

const SECOND: u64 = 1_000_000_000;
const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
const NOTHING: [&str; 0] = [];

/// A run of three members. `kept` is on n1, `other` on n2, and both members have the image.
struct Run {
    stored: SimulatedRun,
    now_ns: u64,
    /// What the next audit shows.
    objects: Vec<Sighting>,
    members: Vec<ListedMember>,
}

fn instance(name: &str, member: &str) -> Sighting {
    let mut instance = Sighting::new(Instance, name, Some(member));
    (instance.is_running, instance.contents) = (Some(false), Some("now".to_owned()));
    instance.snapshots.insert("first".to_owned());
    instance.snapshot_contents = [("first".to_owned(), "then".to_owned())].into();
    instance
}

fn of_kept(action: Action) -> Request {
    Request::new(action, Instance, "kept")
}

fn repair(mut request: Request) -> Request {
    request.is_repair = true;
    request
}

/// Changes the sightings of an object in the readings of one source on these nodes. `None` removes them.
fn edit(
    audit: &mut Audit,
    (source, nodes): (HoldingsSource, &[&str]),
    name: &str,
    change: Option<fn(&mut Sighting)>,
) {
    for reading in &mut audit.readings {
        if reading.source == source && nodes.contains(&&*reading.node) {
            let objects = &mut reading.objects;
            match change {
                Some(change) => objects
                    .iter_mut()
                    .filter(|it| it.name == name)
                    .for_each(change),
                None => objects.retain(|it| it.name != name),
            }
        }
    }
}

impl Run {
    fn new() -> Self {
        Self::with(|_| {})
    }

    /// `prepare` changes the first state of `kept`.
    fn with(prepare: fn(&mut Sighting)) -> Self {
        let (mut kept, mut image) = (instance("kept", "n1"), Sighting::new(Image, "base", None));
        prepare(&mut kept);
        image.holders = ["n1", "n2"].map(str::to_owned).into();
        let mut first = FirstHoldings::default();
        first.objects = vec![
            kept,
            instance("other", "n2"),
            image,
            Sighting::new(Network, "lan", None),
            Sighting::new(Pool, "pool", None),
        ];
        let mut stored = SimulatedRun::with_phase("load", 0);
        let objects = first.objects.clone();
        Measurements::update(&mut stored.meta, |it| it.first_holdings = Some(first));
        let member = |name| ListedMember::new(name, MemberStatus::Online, vec![name.to_owned()]);
        Self {
            stored,
            now_ns: 100 * SECOND,
            objects,
            members: MEMBERS.map(member).into(),
        }
    }

    fn record(&mut self, f: &str, outcome: Outcome, values: [Value; 2]) {
        self.now_ns += SECOND;
        self.stored.push(self.now_ns, "n1", f, outcome, values);
        if outcome == Info {
            let operation = self.stored.history.operations.last_mut().unwrap();
            operation.error = Some(OpError::new(FAILED, "no luck").into());
        }
    }

    fn ask(&mut self, request: &Request, outcome: Outcome) {
        let kind = OperationKind::new(&request.f(), Effect::Manage);
        RunSettings::update(&mut self.stored.meta, |it| it.operation_kinds.push(kind));
        self.record(&request.f(), outcome, [json!(request), json!(request)]);
    }

    /// Two acknowledged procedures about members, at the same time.
    fn overlap(&mut self, procedures: [(&str, &str); 2]) {
        for (f, member) in procedures {
            let kind = OperationKind::procedure(f, &[ClusterChange::Holdings]);
            RunSettings::update(&mut self.stored.meta, |it| it.operation_kinds.push(kind));
            let mut result = ProcedureResult::default();
            result.request = Request::of_procedure(f, member);
            self.record(f, Acknowledged, [json!({"member": member}), json!(result)]);
            let operation = self.stored.history.operations.last_mut().unwrap();
            operation.invoked_ns = 100 * SECOND;
        }
    }

    fn evacuate(&mut self, position: usize) {
        let request = Request::new(Action::Evacuate, Member, MEMBERS[position]);
        self.ask(&request, Acknowledged);
        self.members[position].status = MemberStatus::Evacuated;
    }

    fn force_out(&mut self, member: &str) {
        let value = json!({"member": member, "force": true});
        self.record(REMOVE, Acknowledged, [value.clone(), value]);
        self.objects
            .retain(|it| it.member.as_deref() != Some(member));
        self.objects
            .iter_mut()
            .for_each(|it| drop(it.holders.take(member)));
    }

    fn shell_step(&mut self) {
        self.now_ns += SECOND;
        let span = (self.now_ns, self.now_ns);
        Measurements::update(&mut self.stored.meta, |it| it.shell_steps_ns.push(span));
    }

    fn kill(&mut self, node: &str, from_s: u64, until_s: u64) {
        self.stored.faults.push(FaultRecord {
            kind: "kill".to_owned(),
            nodes: vec![node.to_owned()],
            intended_ns: from_s * SECOND,
            observed_ns: Some(from_s * SECOND),
            healed_ns: Some(until_s * SECOND),
            ..FaultRecord::default()
        });
    }

    fn on_disk_of(&self, node: &str) -> Vec<Sighting> {
        let mut stored = self.objects.clone();
        stored.retain(|it| match it.kind {
            Image => it.holders.contains(node),
            kind => kind == ObjectKind::Network || it.member.as_deref() == Some(node),
        });
        for object in &mut stored {
            object.member = Some(node.to_owned());
        }
        stored
    }

    fn audit(&mut self, falsify: impl FnOnce(&mut Audit)) {
        let read = |source, node, objects| SourceReading::new(source, node, Ok(objects));
        let mut rows = MEMBERS.map(|node| self.on_disk_of(node)).concat();
        rows.retain(|it| it.kind != Network);
        let mut readings = vec![
            read(Database, "n1", self.objects.clone()),
            read(StorageRows, "n1", rows),
        ];
        for node in MEMBERS {
            let mut running = self.on_disk_of(node);
            running.retain(|it| it.is_running == Some(true));
            readings.push(read(Api, node, self.objects.clone()));
            readings.push(read(Disk, node, self.on_disk_of(node)));
            readings.push(read(Processes, node, running));
        }
        let mut audit = Audit::new(self.members.clone(), readings);
        falsify(&mut audit);
        self.record(AUDIT, Acknowledged, [Value::Null, json!(audit)]);
    }

    fn fail_to_use(&mut self, node: &str, mut object: Sighting) {
        object.read_error = Some("no luck".to_owned());
        let reading = SourceReading::new(Use, node, Ok(vec![object]));
        let uses = Audit::new(Vec::new(), vec![reading]);
        self.record(USE, Acknowledged, [Value::Null, json!(uses)]);
    }

    /// The verifier must not refute any witness.
    fn result(&self) -> CheckResult {
        self.stored.with_input(|input| {
            let result = HoldingsChecker.check(input, &Unlimited);
            for finding in registry::verify(&Value::Null, input, &result) {
                assert!(!matches!(finding, Verification::Refuted(_)), "{result:#?}");
            }
            result
        })
    }

    /// The words of the signature of each witness. Without one, the run must be valid.
    fn details(&self) -> Vec<String> {
        let result = self.result();
        let witnesses = result.witnesses_with_facts(&self.stored.meta).into_iter();
        let details = Vec::from_iter(witnesses.filter_map(|(_, facts)| facts.detail));
        let is_valid = result.verdict == Verdict::Valid;
        assert_eq!(is_valid, details.is_empty(), "{result:#?}");
        details
    }
}

fn details_of_audit(falsify: impl FnOnce(&mut Audit)) -> Vec<String> {
    let mut run = Run::new();
    run.audit(falsify);
    run.details()
}

#[test]
fn files_that_a_rename_strands_differ_from_files_that_it_destroys() {
    type Change = fn(&mut Sighting);
    let stranded = "after an interrupted rename, an instance is listed without its storage";
    let destroyed = "after an interrupted rename, an instance lacks its contents";
    let changes: [(Option<Change>, &str); 6] = [
        (Some(|_| {}), stranded),
        (Some(|it| it.name = "kept-as-1".to_owned()), stranded),
        (None, destroyed),
        (Some(|it| it.contents = None), destroyed),
        (Some(|it| it.is_corrupt = true), destroyed),
        (Some(|it| it.snapshots.clear()), destroyed),
    ];
    for (change, expected) in changes {
        let mut run = Run::new();
        run.ask(&of_kept(Action::Rename).naming("kept-as-1"), Info);
        run.audit(|audit| {
            let rename: fn(&mut Sighting) = |it| it.name = "kept-as-1".to_owned();
            edit(audit, (StorageRows, &["n1"]), "kept", Some(rename));
            edit(audit, (Disk, &["n1"]), "kept", change);
        });
        assert_eq!(run.details(), [expected]);
    }
}

#[test]
fn a_blocked_move_hides_no_other_failure() {
    let mut run = Run::new();
    for object in ["kept", "other"] {
        let request = Request::new(Action::Move, Instance, object).on(Some("n3"));
        run.ask(&request, Info);
        run.audit(|_| {});
        run.ask(&repair(request), Info);
    }
    run.ask(&repair(Request::new(Action::Restore, Member, "n3")), Info);
    run.audit(|audit| edit(audit, (Disk, &["n1"]), "kept", None));
    let blocked = "after an interrupted move, an instance is refused a valid request for good";
    let expected = [
        "after an interrupted move, an instance lacks its contents",
        blocked,
        "a member is refused a valid request for good",
        blocked,
    ];
    assert_eq!(run.details(), expected);
}

#[test]
fn an_instance_outside_its_group_is_still_inspected() {
    let mut run = Run::with(|kept| kept.group = Some("n1".to_owned()));
    run.evacuate(0);
    run.objects[0].member = Some("n2".to_owned());
    run.audit(|audit| edit(audit, (Disk, &["n2"]), "kept", None));
    let expected = [
        "an instance lacks its contents",
        "an instance is outside its cluster group",
    ];
    assert_eq!(run.details(), expected);
}

#[test]
fn a_blocked_evacuation_has_a_clue_only_if_a_group_has_no_other_member() {
    for (group_of_n3, expected) in [("n3", Some(Clue::AloneInGroup)), ("n1", None)] {
        let mut run = Run::with(|kept| kept.group = Some("n1".to_owned()));
        run.members[2].groups = vec![group_of_n3.to_owned()];
        run.audit(|_| {});
        run.ask(&repair(Request::new(Action::Evacuate, Member, "n1")), Info);
        let result = run.result();
        let (_, facts) = &result.witnesses_with_facts(&run.stored.meta)[0];
        assert_eq!(facts.clue, expected);
    }
}

#[test]
fn whole_contents_and_states_are_compared_on_each_member() {
    type Case = (
        HoldingsSource,
        &'static str,
        &'static str,
        Option<fn(&mut Sighting)>,
    );
    let (lacks, no_file) = (
        "an instance lacks its contents",
        "an image is listed without its storage",
    );
    let errored: fn(&mut Sighting) = |it| it.bad_state = Some("Errored".to_owned());
    let cases: [(Case, &str); 8] = [
        (
            (Api, "n3", "lan", Some(errored)),
            "a network cannot be used",
        ),
        ((Api, "n3", "pool", Some(errored)), "a pool cannot be used"),
        (
            (
                Api,
                "n3",
                "kept",
                Some(|it| it.read_error = Some("no".to_owned())),
            ),
            lacks,
        ),
        ((Disk, "n1", "kept", Some(|it| it.is_corrupt = true)), lacks),
        (
            (
                Disk,
                "n1",
                "kept",
                Some(|it| it.corrupt_snapshots = it.snapshots.clone()),
            ),
            lacks,
        ),
        (
            (
                Disk,
                "n1",
                "kept",
                Some(|it| it.snapshot_contents = [("first".into(), "now".into())].into()),
            ),
            lacks,
        ),
        ((Disk, "n2", "base", None), no_file),
        (
            (Disk, "n2", "base", Some(|it| it.is_corrupt = true)),
            no_file,
        ),
    ];
    assert_eq!(details_of_audit(|_| {}), NOTHING);
    for ((source, node, name, change), expected) in cases {
        let details = details_of_audit(|audit| edit(audit, (source, &[node]), name, change));
        assert_eq!(details, [expected], "{source} of {node}");
    }
}

#[test]
fn a_copy_from_before_an_acknowledged_write_is_stale() {
    let stale = ["an instance lacks its contents"];
    for (outcome, expected) in [(Acknowledged, &stale[..]), (Info, &NOTHING[..])] {
        let mut run = Run::new();
        run.ask(&Request::write(Instance, "kept", "later"), outcome);
        run.audit(|_| {});
        assert_eq!(run.details(), expected);
    }
}

#[test]
fn a_failed_use_counts_unless_the_object_may_be_half_made() {
    let mut run = Run::new();
    run.ask(&Request::new(Action::Create, Network, "half"), Info);
    run.ask(&of_kept(Action::Snapshot).naming("half"), Info);
    run.audit(|_| {});
    let mut snapshot = Sighting::new(Instance, "kept", Some("n1"));
    snapshot.snapshots = BTreeSet::from(["half".to_owned()]);
    run.fail_to_use("n1", snapshot);
    run.fail_to_use("n2", Sighting::new(Network, "half", None));
    assert_eq!(run.details(), NOTHING);
    run.fail_to_use("n2", Sighting::new(Network, "lan", None));
    assert_eq!(run.details(), ["a network cannot be used"]);
}

#[test]
fn an_image_may_be_gone_only_with_all_its_holders() {
    let gone = ["an image is gone"];
    for (removed, expected) in [
        (&["n3"][..], &gone[..]),
        (&["n2"], &gone),
        (&["n2", "n1"], &NOTHING),
    ] {
        let mut run = Run::new();
        removed.iter().for_each(|member| run.force_out(member));
        run.objects.retain(|it| it.kind != Image);
        run.audit(|_| {});
        assert_eq!(run.details(), expected, "{removed:?}");
    }
}

#[test]
fn a_lost_member_must_have_its_images_once_it_has_joined_again() {
    let mut run = Run::new();
    run.force_out("n2");
    run.objects[1].holders.insert("n2".to_owned());
    run.audit(|audit| edit(audit, (Disk, &["n2"]), "base", None));
    assert_eq!(run.details(), NOTHING);
    let value = json!({"member": "n2"});
    run.record(JOIN, Acknowledged, [value.clone(), value]);
    run.audit(|audit| edit(audit, (Disk, &["n2"]), "base", None));
    assert_eq!(run.details(), ["an image is listed without its storage"]);
}

#[test]
fn an_instance_that_is_listed_on_a_survivor_is_judged() {
    let mut run = Run::new();
    run.evacuate(0);
    run.objects[0].member = Some("n2".to_owned());
    run.force_out("n3");
    run.audit(|audit| edit(audit, (Disk, &["n2"]), "kept", None));
    assert_eq!(run.details(), ["an instance lacks its contents"]);
}

#[test]
fn only_a_recent_fault_of_the_receiver_or_the_leader_excuses_an_instance_that_stays() {
    let stays = ["an instance stays on an evacuated member"];
    for (node, from_s, leader, expected) in [
        ("n3", 90, "n1", &NOTHING[..]),
        ("n2", 90, "n2", &NOTHING),
        ("n2", 90, "n1", &stays),
        ("n3", 10, "n1", &stays),
        ("n3", 110, "n1", &stays),
    ] {
        let mut run = Run::with(|kept| kept.group = Some("n1".to_owned()));
        run.members[2].groups = vec!["n1".to_owned()];
        let mut observed = Observed::default();
        observed.leaders = vec![(0, Some(leader.to_owned()))];
        observed.store_in(&mut run.stored.meta);
        run.kill(node, from_s, from_s + 5);
        run.evacuate(0);
        run.now_ns += 100 * SECOND;
        run.audit(|_| {});
        assert_eq!(run.details(), expected, "{node} at {from_s} s");
    }
}

#[test]
fn a_shell_step_leaves_the_place_of_an_instance_open_but_not_its_contents() {
    let mut run = Run::new();
    run.shell_step();
    run.objects[0].member = Some("n2".to_owned());
    run.audit(|_| {});
    let result = run.result();
    assert_eq!(result.verdict, Verdict::Unknown);
    assert!(
        result.summary.contains("shell step at 101.00 s"),
        "{result:?}"
    );
    run.audit(|audit| edit(audit, (Disk, &["n2"]), "kept", None));
    assert_eq!(run.details(), ["an instance lacks its contents"]);
}

#[test]
fn a_shell_step_excuses_no_change_after_an_audit_that_showed_none() {
    let mut run = Run::new();
    run.shell_step();
    run.audit(|_| {});
    run.objects[0].member = Some("n2".to_owned());
    run.audit(|_| {});
    assert_eq!(run.details(), ["an instance is not as it was acknowledged"]);
}

#[test]
fn overlapping_procedures_may_end_in_any_order_but_nothing_runs_on_an_evacuated_member() {
    use MemberStatus::{Evacuated, Online};
    let runs = ["an instance stays on an evacuated member"];
    for procedures in [["evacuate", "restore"], ["restore", "evacuate"]] {
        for (status, member, expected) in [
            (Online, "n1", &NOTHING[..]),
            (Online, "n2", &NOTHING),
            (Evacuated, "n2", &NOTHING),
            (Evacuated, "n1", &runs),
        ] {
            let mut run = Run::with(|kept| kept.is_running = Some(true));
            run.overlap(procedures.map(|f| (f, "n1")));
            run.members[0].status = status;
            run.objects[0].member = Some(member.to_owned());
            run.audit(|_| {});
            assert_eq!(run.details(), expected, "{status} with kept on {member}");
        }
    }
}
