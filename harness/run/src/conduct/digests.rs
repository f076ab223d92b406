//! Reads the system's digests on each running member, until they agree or have stayed apart for the settle time.

use std::{collections::BTreeMap, time::Duration};

use harness_core::meta::record::DigestReadings;
use harness_lab::{Node, patience::scaled};
use tokio::time::{Instant, sleep};

use super::{ActiveRun, ConductError, membership::SETTLE};
use crate::recorder::Recorder;

const PAUSE: Duration = Duration::from_millis(500);
/// Values that still change after this many settle times are not compared.
const SETTLE_TIMES_MAX: u32 = 4;

type Digests = BTreeMap<String, DigestReadings>;

fn is_agreed(readings: &DigestReadings) -> bool {
    readings.errors.is_empty() && readings.values.values().min() == readings.values.values().max()
}

fn have_same_values(one: &Digests, other: &Digests) -> bool {
    let mut pairs = one.values().zip(other.values());
    pairs.all(|(one, other)| one.values == other.values)
}

impl ActiveRun<'_> {
    pub(super) async fn record_digests(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let mut digests = self.read_digests(&self.certain_members(recorder)?).await;
        let timing = self.setup.system.timing();
        let settle = scaled(timing.map_or(SETTLE, |timing| timing.settle));
        let (began, mut last_change) = (Instant::now(), Instant::now());
        while !digests.values().all(is_agreed) && began.elapsed() < settle * SETTLE_TIMES_MAX {
            sleep(PAUSE).await;
            let members = self.running_members(recorder).await?;
            let before = std::mem::replace(&mut digests, self.read_digests(&members).await);
            if !have_same_values(&before, &digests) {
                last_change = Instant::now();
            } else if last_change.elapsed() >= settle {
                digests.values_mut().for_each(|it| it.has_settled = true);
                break;
            }
        }
        self.record_measurement(|measured| measured.digests = digests);
        Ok(())
    }

    async fn read_digests(&self, members: &[Node]) -> Digests {
        let mut digests = Digests::new();
        for member in members {
            for (name, value) in self.setup.system.digests(member).await {
                let (readings, node) = (digests.entry(name).or_default(), member.name.to_string());
                match value {
                    Ok(value) => readings.values.insert(node, value),
                    Err(error) => readings.errors.insert(node, error),
                };
            }
        }
        digests
    }
}
