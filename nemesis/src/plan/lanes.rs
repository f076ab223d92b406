//! Lane files: faults with their own schedules, which can start and end with each other.
//!
//! ```yaml
//! lanes:
//!   - name: cut
//!     fault: partition          # a kind, as in --nemesis
//!     target: leader            # as after the colon there; random if there is none
//!     start: 10s..15s           # load time; two times: drawn between them (default 0s)
//!     duration: 20s             # how long it is on (default 10s)
//!     interval: 10s             # from its end to its next one's start (default 10s)
//!     count: 2                  # how many (default: as many as fit)
//!   - name: death               # killed 2 s after the cut is observed
//!     fault: kill
//!     target: other
//!     start: {with: cut, when: observed, after: 2s}    # when: asked, observed or healed (default observed)
//!     end: {with: cut, when: healed, after: 0s..1s}    # or when its duration is over
//!   - name: late
//!     fault: pause
//!     target: subject
//!     trigger: log="became leader"                     # as after the @ in --nemesis
//! ```
//!
//! - A lane's random streams are labelled with its name, so other lanes do not affect its schedule.
//! - A lane that starts with another waits for each of that lane's faults in turn. Cycles are refused,
//!   because no lane in them would ever start.
//! - Every lane must have at least one fault.
//! - An error names the file, the line, the lane and the field.

use std::fmt;

use harness_config::yaml::{Document, YamlError, YamlStep};
use harness_core::{
    meta,
    seed::Seed,
    suggest::nearest,
    trigger::{FaultMoment, FaultStep},
};
use rand::{Rng, seq::SliceRandom};
use serde::{
    Deserialize, Deserializer,
    de::{self, MapAccess, Visitor, value::MapAccessDeserializer},
};

use super::{
    parse::{self, Lane, MAX_LANES},
    phase::range_ms,
    planned::{Planned, Schedule},
    schedule::{
        DEFAULT_OFF_MS, DEFAULT_ON_MS, MAX_FAULTS, MIN_OBSERVABLE_MS, MIN_ON_MS, drawn_target,
    },
    trigger::TriggerSpec,
};

pub mod recorded;

const MAX_NAME_CHARS: usize = 40;

/// The lanes of a file, with its source text for error messages.
#[derive(Clone, Debug)]
pub struct LaneFile {
    document: Document,
    lanes: Vec<NamedLane>,
}

impl LaneFile {
    /// The lanes in the order of the file.
    pub fn lanes(&self) -> &[NamedLane] {
        &self.lanes
    }

    /// The file's text.
    pub fn document(&self) -> &Document {
        &self.document
    }
}

/// An error in a field of a lane, or in a nested field.
fn wrong(
    document: &Document,
    (at, name): (usize, &str),
    field: &[&str],
    reason: impl fmt::Display,
) -> YamlError {
    let lane = [YamlStep::Field("lanes"), YamlStep::Item(at)];
    let path: Vec<YamlStep<'_>> = lane
        .into_iter()
        .chain(field.iter().copied().map(YamlStep::Field))
        .collect();
    YamlError {
        field: format!("lane {name}: {}", field.join(".")),
        ..document.error(&path, reason)
    }
}

/// A lane with its schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedLane {
    pub name: String,
    /// The fault, target and trigger.
    pub lane: Lane,
    pub start: LaneStart,
    /// The range that each fault's duration is drawn from.
    pub duration_ms: (u64, u64),
    /// From a fault's end to the next one's start.
    pub interval_ms: (u64, u64),
    /// The number of faults; `None` for as many as fit.
    pub count: Option<u64>,
    /// Ends a fault before its duration is over.
    pub end: Option<LaneDependency>,
    /// The faults of its `schedule`; if there are none, they are drawn.
    pub listed: Vec<recorded::ListedFault>,
}

/// When a lane's first fault starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaneStart {
    /// Drawn from this range, in milliseconds since the start of the load.
    At(u64, u64),
    /// With a fault of another lane.
    With(LaneDependency),
}

/// A step of another lane's fault, plus a delay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneDependency {
    /// The other lane.
    pub lane: u32,
    pub name: String,
    pub when: FaultMoment,
    /// The range that the delay is drawn from.
    pub after_ms: (u64, u64),
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "`lanes:` and a list of lanes beneath it, as `harness run --help` describes"
)]
struct RawFile {
    lanes: Vec<RawLane>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawLane {
    name: Option<String>,
    fault: String,
    target: Option<String>,
    trigger: Option<String>,
    start: Option<RawStart>,
    duration: Option<String>,
    interval: Option<String>,
    count: Option<u64>,
    end: Option<RawWith>,
    schedule: Option<Vec<recorded::RawListedFault>>,
}

enum RawStart {
    Time(String),
    With(RawWith),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawWith {
    with: Option<String>,
    when: Option<String>,
    after: Option<String>,
}

/// Implemented manually, so that an error has the position of the value.
impl<'de> Deserialize<'de> for RawStart {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = RawStart;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "a time such as 10s or 10s..15s, or {with: LANE, when: observed, after: 2s}",
                )
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<RawStart, E> {
                Ok(RawStart::Time(text.to_owned()))
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<RawStart, E> {
                Ok(RawStart::Time(number.to_string()))
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<RawStart, A::Error> {
                RawWith::deserialize(MapAccessDeserializer::new(fields)).map(RawStart::With)
            }
        }
        from.deserialize_any(Either)
    }
}

/// Reads a file of lanes.
pub fn parse_lanes(document: Document) -> Result<LaneFile, YamlError> {
    let raw: RawFile = document.parse()?;
    lanes_of(document, &raw)
}

/// Like [`parse_lanes`], for a file that has other fields beside `lanes`.
pub fn parse_embedded_lanes(document: Document) -> Result<LaneFile, YamlError> {
    #[derive(Deserialize)]
    struct Embedding {
        lanes: Vec<RawLane>,
    }
    let Embedding { lanes } = document.parse()?;
    lanes_of(document, &RawFile { lanes })
}

fn lanes_of(document: Document, raw: &RawFile) -> Result<LaneFile, YamlError> {
    let count = raw.lanes.len();
    if !(1..=MAX_LANES).contains(&count) {
        let reason = format!("there are {count}; write 1 to {MAX_LANES}");
        return Err(document.error(&["lanes".into()], reason));
    }
    let names: Vec<String> = (1..)
        .zip(&raw.lanes)
        .map(|(number, lane)| {
            lane.name.clone().unwrap_or_else(|| {
                format!(
                    "{}-{number}",
                    lane.fault.split('/').next().unwrap_or_default()
                )
            })
        })
        .collect();
    let lanes: Result<Vec<NamedLane>, YamlError> = raw
        .lanes
        .iter()
        .enumerate()
        .map(|(at, lane)| {
            let reader = LaneReader {
                document: &document,
                names: &names,
                at,
            };
            reader.lane(lane)
        })
        .collect();
    let lanes = lanes?;
    refuse_cycle(&document, &lanes)?;
    Ok(LaneFile { document, lanes })
}

/// Reads one lane.
struct LaneReader<'a> {
    document: &'a Document,
    names: &'a [String],
    at: usize,
}

impl LaneReader<'_> {
    fn error(&self, field: &str, reason: impl fmt::Display) -> YamlError {
        self.error_in(&[field], reason)
    }

    fn error_in(&self, field: &[&str], reason: impl fmt::Display) -> YamlError {
        let lane = (self.at, self.names[self.at].as_str());
        wrong(self.document, lane, field, reason)
    }

    fn lane(&self, raw: &RawLane) -> Result<NamedLane, YamlError> {
        let lane = self.fault(raw)?;
        let name = &self.names[self.at];
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        if name.is_empty() || name.len() > MAX_NAME_CHARS || !name.chars().all(plain) {
            let reason = format!(
                "{name:?} is not a valid name; write letters, digits, - and _, {MAX_NAME_CHARS} at most"
            );
            return Err(self.error("name", reason));
        }
        if self.names[..self.at].contains(name) {
            return Err(self.error("name", format!("there are two lanes {name}; rename one")));
        }
        let range = |field: &str, text: &Option<String>, usual: u64| match text {
            None => Ok((usual, usual)),
            Some(text) => range_ms(text).map_err(|reason| self.error(field, reason)),
        };
        let duration_ms = range("duration", &raw.duration, DEFAULT_ON_MS)?;
        if duration_ms.0 < MIN_ON_MS {
            let reason = format!("less than {MIN_ON_MS} ms cannot be observed");
            return Err(self.error("duration", reason));
        }
        if raw.count == Some(0) {
            return Err(self.error("count", "must be 1 at least; leave the lane out instead"));
        }
        let start = match &raw.start {
            None => LaneStart::At(0, 0),
            Some(RawStart::Time(text)) => {
                let (from, to) = range_ms(text).map_err(|reason| self.error("start", reason))?;
                LaneStart::At(from, to)
            }
            Some(RawStart::With(with)) => LaneStart::With(self.with("start", with)?),
        };
        if matches!(lane.trigger, Some(TriggerSpec::At(_))) {
            return Err(self.error("trigger", "a time belongs in start, as in start: 12s"));
        }
        if matches!(start, LaneStart::With(_)) && lane.trigger.is_some() {
            let reason =
                "the lane already starts with another fault (start); use only one of the two";
            return Err(self.error("trigger", reason));
        }
        let end = raw.end.as_ref().map(|end| self.with("end", end));
        Ok(NamedLane {
            name: name.clone(),
            listed: self.listed(raw, &lane)?,
            lane,
            start,
            duration_ms,
            interval_ms: range("interval", &raw.interval, DEFAULT_OFF_MS)?,
            count: raw.count,
            end: end.transpose()?,
        })
    }

    fn fault(&self, raw: &RawLane) -> Result<Lane, YamlError> {
        let mut part = raw.fault.clone();
        if part.contains([':', '@', ',']) {
            let reason = format!(
                "{part:?} is more than a kind; write target and trigger as fields of their own"
            );
            return Err(self.error("fault", reason));
        }
        parse::parse_part(&part).map_err(|error| self.error("fault", error))?;
        if let Some(target) = &raw.target {
            part = format!("{part}:{target}");
        }
        if let Some(trigger) = &raw.trigger {
            part = format!("{part}@{trigger}");
        } else if raw.target.as_deref() == Some("subject")
            && let Some(RawStart::With(_)) = &raw.start
        {
            // The other fault supplies the subject.
            return parse::parse_part_with(&part, parse::SubjectFrom::Caller)
                .map_err(|error| self.error("target", error));
        }
        let field = match &raw.trigger {
            Some(_) => "trigger",
            None => "target",
        };
        parse::parse_part(&part).map_err(|error| self.error(field, error))
    }

    fn with(&self, field: &str, raw: &RawWith) -> Result<LaneDependency, YamlError> {
        let Some(other) = &raw.with else {
            let reason = "name the lane to wait for, as in {with: LANE, when: observed, after: 2s}; write a plain time without braces, as in start: 10s";
            return Err(self.error(field, reason));
        };
        let Some(lane) = self.names.iter().position(|name| name == other) else {
            let names = self.names.iter().map(String::as_str);
            let near = nearest(other, names);
            let hint = near.map_or_else(String::new, |near| format!("; did you mean {near:?}?"));
            let reason = format!(
                "no lane is called {other:?}{hint}; there are {}",
                self.names.join(", ")
            );
            return Err(self.error_in(&[field, "with"], reason));
        };
        if lane == self.at {
            return Err(self.error_in(
                &[field, "with"],
                "a lane cannot wait for itself; name another one",
            ));
        }
        let when = match &raw.when {
            None => FaultMoment::Observed,
            Some(word) => {
                let found = FaultMoment::ALL.iter().find(|(_, known)| known == word);
                found.map(|(when, _)| *when).ok_or_else(|| {
                    let reason = format!("{word:?} is not a step; write asked, observed or healed");
                    self.error_in(&[field, "when"], reason)
                })?
            }
        };
        let after = raw.after.as_deref().unwrap_or("0s");
        Ok(LaneDependency {
            lane: u32::try_from(lane).unwrap_or(u32::MAX),
            name: other.clone(),
            when,
            after_ms: range_ms(after).map_err(|reason| self.error_in(&[field, "after"], reason))?,
        })
    }
}

/// Refuses lanes that wait for each other to start.
fn refuse_cycle(document: &Document, lanes: &[NamedLane]) -> Result<(), YamlError> {
    for (number, lane) in lanes.iter().enumerate() {
        let (mut at, mut way) = (lane, vec![lane.name.as_str()]);
        while let LaneStart::With(with) = &at.start {
            at = &lanes[with.lane as usize];
            way.push(&at.name);
            if way.len() > lanes.len() + 1 || at.name == lane.name {
                let reason = format!(
                    "{} wait for each other, so none would start; give one a time",
                    way.join(", ")
                );
                return Err(wrong(document, (number, &lane.name), &["start"], reason));
            }
        }
    }
    Ok(())
}

/// Draws the plan of a run from lanes with schedules of their own.
/// Fails if a target does not fit the nodes, or a lane has no time for a fault.
pub fn schedule_lanes(
    seed: Seed,
    file: &LaneFile,
    nodes: &[&str],
    load_ms: u64,
) -> Result<Schedule, YamlError> {
    let mut faults = Vec::new();
    for (at, lane) in (0_u32..).zip(&file.lanes) {
        let wrong = |field: &str, reason: String| {
            wrong(&file.document, (at as usize, &lane.name), &[field], reason)
        };
        parse::check_nodes(std::slice::from_ref(&lane.lane), nodes)
            .map_err(|error| wrong("target", error.to_string()))?;
        let of_lane = match lane.listed.is_empty() {
            true => faults_of(seed, at, lane, nodes.len(), load_ms),
            false => recorded::planned(at, lane, nodes, load_ms)
                .map_err(|reason| wrong("schedule", reason))?,
        };
        if of_lane.is_empty() {
            return Err(wrong(
                "start",
                format!(
                    "the load ends after {load_ms} ms, before a fault of {} ms that starts then can be observed; start earlier, or raise --time-limit",
                    lane.duration_ms.0
                ),
            ));
        }
        if of_lane.len() as u64 > MAX_FAULTS {
            let reason = format!("more than {MAX_FAULTS} faults; let them be on or off for longer");
            return Err(wrong("interval", reason));
        }
        faults.extend(of_lane);
    }
    Ok(Schedule::new(seed, faults))
}

/// The faults of one lane, still without their numbers.
fn faults_of(seed: Seed, at: u32, named: &NamedLane, nodes: usize, load_ms: u64) -> Vec<Planned> {
    let name = &named.name;
    let times = seed.stream(&format!("nemesis/lane/{name}"));
    let targets = seed.stream(&format!("targets/lane/{name}"));
    let delays = seed.stream(&format!("triggers/lane/{name}"));
    let (mut inject_ms, with) = match &named.start {
        LaneStart::At(from, to) => (
            seed.stream(&format!("starts/lane/{name}"))
                .draw(0)
                .random_range(*from..=*to),
            None,
        ),
        LaneStart::With(with) => (0, Some(with)),
    };
    let mut faults = Vec::new();
    let most = named.count.unwrap_or(MAX_FAULTS + 1);
    while (faults.len() as u64) < most {
        let number = faults.len() as u64;
        let mut draw = delays.draw(number);
        let mut drawn = |(from, to): (u64, u64)| draw.random_range(from..=to);
        let duration_ms = drawn(named.duration_ms);
        let interval_ms = drawn(named.interval_ms);
        if inject_ms.saturating_add(duration_ms.min(MIN_OBSERVABLE_MS)) > load_ms {
            break;
        }
        let step = |with: &LaneDependency, delay_ms: u64| FaultStep {
            lane: with.lane,
            name: with.name.clone(),
            step: with.when,
            delay_ms,
        };
        let trigger = match (with, &named.lane.trigger) {
            (Some(with), _) => Some(meta::Trigger::Fault(step(with, drawn(with.after_ms)))),
            (None, Some(trigger)) => trigger.with_delay(drawn((
                *trigger.delays_ms().start(),
                *trigger.delays_ms().end(),
            ))),
            (None, None) => None,
        };
        let until = named.end.as_ref();
        let until = until.map(|end| step(end, drawn(end.after_ms)));
        let mut order: Vec<u32> = (0_u32..).take(nodes).collect();
        order.shuffle(&mut targets.draw(number));
        let end_ms = inject_ms.saturating_add(duration_ms);
        faults.push(Planned {
            id: 0,
            lane: at,
            kind: named.lane.kind,
            options: named.lane.options.clone(),
            target: drawn_target(&times, &named.lane, nodes, number),
            is_drawn: named.lane.target == crate::targeting::Target::Random,
            inject_ms,
            // A triggered fault gets its full duration from its injection. The end of the load still ends it.
            heal_ms: match trigger {
                Some(_) => end_ms,
                None => end_ms.min(load_ms),
            },
            order,
            trigger,
            until,
        });
        inject_ms = end_ms.saturating_add(interval_ms);
    }
    faults
}

#[cfg(test)]
mod tests;
