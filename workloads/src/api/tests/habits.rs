//! Whole runs without notes on the stand-in: no habit raises an alarm, and none hides a defect.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use harness_checkers::{
    api::{NAME, call::Call},
    registry,
    verify::Verification,
};
use harness_core::{
    event::Event,
    generator::OpSpec,
    history,
    meta::Meta,
    sync::Lock,
    verdict::{CheckInput, CheckResult, Unlimited, Verdict},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    model_with_notes,
    product::record,
    stand_in::{DESCRIPTION, Habit, Plant, StandIn},
};
use crate::{
    api::{
        Performer, Stage, Task,
        client::{Caller, Members},
        notes::ApiNotes,
        selection::Selection,
        session::{Memory, Session},
    },
    client::Completion,
};

const HABITS: [&[Habit]; 14] = [
    &[],
    &[Habit::IdOnlyInLocation],
    &[Habit::IdOnlyInContent],
    &[Habit::Redirect],
    &[Habit::Accepted],
    &[Habit::AcceptedWithoutJob],
    &[Habit::Heartbeat, Habit::Slow],
    &[Habit::OwnHeartbeat],
    &[Habit::Paged],
    &[Habit::PutCreates],
    &[Habit::Secret],
    &[Habit::Slow],
    &[Habit::Throttled],
    &[
        Habit::Redirect,
        Habit::Accepted,
        Habit::Heartbeat,
        Habit::Paged,
        Habit::PutCreates,
        Habit::Secret,
        Habit::Slow,
    ],
];

struct Run {
    product: StandIn,
    notes: ApiNotes,
    events: Mutex<Vec<Event>>,
}

#[async_trait]
impl Performer for Run {
    async fn perform(&self, operation: OpSpec) -> Completion {
        let caller = Caller {
            members: &self.product,
            notes: &self.notes,
        };
        let call = Call::deserialize(&operation.value).unwrap();
        let completion = caller.perform(&call.action).await;
        record(&mut self.events.locked(), &operation, &completion);
        completion
    }
}

impl Run {
    async fn of_stages(product: StandIn, notes: &str, stages: &[Stage]) -> Self {
        let model = model_with_notes(notes, Some(DESCRIPTION)).unwrap();
        let run = Self {
            product,
            notes: model.notes.clone(),
            events: Mutex::default(),
        };
        let selection = Selection::new(&model, &[], &[]);
        let mut memory = Memory::new(Arc::new(model), selection, true);
        for task in stages.iter().copied().map(Task::Stage).chain([Task::Audit]) {
            let members = || run.product.member_names();
            Session::new(&mut memory, &run, &members)
                .perform(task)
                .await;
        }
        run
    }

    async fn whole(habits: &[Habit], plant: Option<Plant>) -> Self {
        Self::of_stages(StandIn::new(habits, plant), "{}", &Stage::ALL).await
    }

    /// The verifier has confirmed its witnesses.
    fn result(&self) -> CheckResult {
        let history = history::pair(self.events.locked().clone()).unwrap();
        let meta = Meta::default();
        let input = CheckInput::of_history(&history, &meta);
        let checker = registry::checker(NAME, &Value::Null).unwrap();
        let result = checker.check(&input, &Unlimited);
        for verified in registry::verify(&Value::Null, &input, &result) {
            assert_eq!(verified, Verification::Confirmed);
        }
        result
    }

    /// Each failure as its anomaly, and its story.
    fn failures(&self) -> Vec<(String, String)> {
        let witnesses = self.result().witnesses.into_iter();
        witnesses
            .map(|witness| (witness.kind, witness.story))
            .collect()
    }

    fn deferral_warning(&self) -> Option<String> {
        let mut notes = self.result().notes.into_iter();
        Some(notes.find(|note| note.kind == "requests-deferred")?.text)
    }

    fn has_failure(&self, anomaly: &str, words: &str) -> bool {
        let mut failures = self.failures().into_iter();
        failures.any(|(kind, story)| kind == anomaly && story.contains(words))
    }
}

#[tokio::test(start_paused = true)]
async fn a_correct_product_is_valid_with_each_habit_and_gets_each_write() {
    for habits in HABITS {
        let run = Run::whole(habits, None).await;
        let result = run.result();
        assert_eq!(
            result.verdict,
            Verdict::Valid,
            "{habits:?}: {:#?}",
            run.failures()
        );
        assert_eq!(run.deferral_warning(), None, "{habits:?}");
        for (route, reached) in result.figures["api_routes"].as_object().unwrap() {
            let can_succeed = !route.contains("/jobs/")
                && (habits.contains(&Habit::PutCreates) || !route.contains("/buckets/"));
            assert_eq!(
                reached["reach"] == "succeeded",
                can_succeed,
                "{habits:?}: {route}"
            );
        }
        let objects = &run.product.store.locked().objects;
        let counts = ["things", "pets"].map(|kind| objects[kind].len());
        assert_eq!(
            counts,
            [4, 1],
            "{habits:?}: only the old and the lasting objects stay"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn each_planted_defect_is_found_with_each_habit() {
    let leaders = "name with role: (n1 leader), (n2 voter), (n3 voter) on n1, but (n1 voter), (n2 leader), (n3 voter) on n2";
    let puts = ["PUT /things/{name}", "PUT /pets/{petId}"];
    for (plant, stage, anomaly, stories) in [
        (
            Plant::LeaderInList,
            Stage::Reads,
            "answers-differ",
            &[leaders][..],
        ),
        (
            Plant::LeaderInField,
            Stage::Reads,
            "answers-differ",
            &["GET /status"][..],
        ),
        (
            Plant::ShortList,
            Stage::Reads,
            "answers-differ",
            &["GET /things"][..],
        ),
        (Plant::StaleRead, Stage::Changes, "object-old", &puts[..]),
    ] {
        for habits in HABITS {
            let run = Run::of_stages(StandIn::new(habits, Some(plant)), "{}", &[stage]).await;
            for words in stories {
                assert!(
                    run.has_failure(anomaly, words),
                    "{plant:?} with {habits:?}: {:#?}",
                    run.failures()
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_redirect_to_no_member_is_no_failure_and_gets_a_warning() {
    let run = Run::whole(&[Habit::RedirectElsewhere], None).await;
    assert_eq!(run.failures(), []);
    let warning = run.deferral_warning().unwrap();
    assert!(warning.contains("leads to no member"), "{warning}");
}

#[tokio::test(start_paused = true)]
async fn a_kind_that_put_creates_gets_writes() {
    let run = Run::whole(&[Habit::PutCreates], Some(Plant::StaleRead)).await;
    assert!(
        run.has_failure("object-old", "PUT /buckets/{name}"),
        "{:#?}",
        run.failures()
    );

    let notes = "routes: {'PUT /buckets/{name}': {existing: true}}";
    let run = Run::of_stages(StandIn::new(&[Habit::PutCreates], None), notes, &Stage::ALL).await;
    assert!(run.product.store.locked().objects["buckets"].is_empty());
    let delete = &run.result().figures["api_routes"]["DELETE /buckets/{name}"];
    assert!(
        delete["why"].as_str().unwrap().contains("cannot create"),
        "{delete}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_between_two_reads_is_excused_and_named_in_the_map() {
    let product = StandIn::new(&[Habit::Heartbeat, Habit::Slow], None);
    let run = Run::of_stages(product, "{}", &[Stage::Reads; 40]).await;
    assert_eq!(run.failures(), []);
    let members = &run.result().figures["api_routes"]["GET /members"];
    assert_eq!(members["excused"], json!(["lastHeartbeat"]));
}

#[tokio::test(start_paused = true)]
async fn a_write_that_is_lost_beside_one_to_another_object_is_found() {
    let in_turn = StandIn::new(&[], Some(Plant::LosesNeighbour));
    assert_eq!(
        Run::of_stages(in_turn, "{}", &[Stage::Changes])
            .await
            .failures(),
        []
    );
    for habits in [&[][..], &[Habit::IdOnlyInLocation], &[Habit::Redirect]] {
        let run = Run::whole(habits, Some(Plant::LosesNeighbour)).await;
        for create in ["POST /things through n3", "POST /pets through n3"] {
            assert!(
                run.has_failure("object-missing", create),
                "{habits:?}: {:#?}",
                run.failures()
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_answered_id_that_may_name_more_than_one_object_gets_no_request() {
    for notes in ["{}", "routes: {POST /pets: {id: id}}"] {
        for id in ["", "..", "*"] {
            let product = StandIn::new(&[], Some(Plant::AnswersId(id)));
            let run = Run::of_stages(product, notes, &Stage::ALL).await;
            let create = &run.result().figures["api_routes"]["POST /pets"];
            assert!(
                create["why"].as_str().unwrap().contains("no usable id"),
                "{create}"
            );
            let received = &run.product.store.locked().received;
            let to_pet = received.iter().find(|sent| {
                let is_search_by_name = sent.method == "GET" && sent.path.starts_with("/pets/hx");
                sent.path.starts_with("/pets/") && !is_search_by_name
            });
            assert_eq!(to_pet, None, "{id:?} with {notes}");
        }
    }
}
