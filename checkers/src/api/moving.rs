//! Recognises the fields that a product changes by itself: counters, gauges and the times of heartbeats.

use std::collections::BTreeSet;

use chrono::{DateTime, NaiveDateTime, TimeDelta};

use super::{call::Reading, fields::Fields};

/// A time that advances further than this between two reads is no heartbeat. A request has set it, as it may set an expiry.
const LONGEST_TICK: TimeDelta = TimeDelta::minutes(10);

/// Reads a time in the form of RFC 3339, also with a space or without a zone, or in the form of HTTP.
fn time_of(text: &str) -> Option<NaiveDateTime> {
    let in_format = |format| NaiveDateTime::parse_and_remainder(text, format).ok();
    let plain = in_format("%FT%T").or_else(|| in_format("%F %T"));
    plain
        .map(|(time, _)| time)
        .or_else(|| Some(DateTime::parse_from_rfc2822(text).ok()?.naive_utc()))
}

pub fn is_time(text: &str) -> bool {
    time_of(text).is_some()
}

/// Whether the values of a field are times that have advanced by a short while, as a heartbeat's do.
pub(super) fn has_ticked(old: &[String], new: &[String]) -> bool {
    let has_advanced = |(old, new): (&String, &String)| {
        let times = time_of(old).zip(time_of(new));
        times.is_some_and(|(old, new)| (TimeDelta::zero()..=LONGEST_TICK).contains(&(new - old)))
    };
    old.len() == new.len() && old.iter().zip(new).all(has_advanced)
}

/// Whether a field has as many values as before, and all of them are numbers.
pub(super) fn are_numbers(old: &[String], new: &[String]) -> bool {
    let is_number = |text: &String| text.parse().is_ok_and(f64::is_finite);
    old.len() == new.len() && old.iter().chain(new).all(is_number)
}

/// The fields with a number or a time that a member has changed between two attempts of one read.
pub fn moving_fields(one: &Reading, next: &Reading) -> BTreeSet<String> {
    let is_measure = |text: &String| {
        let is_numeric = text.starts_with(|first: char| first.is_ascii_digit())
            && text
                .chars()
                .all(|character| character.is_ascii_digit() || "-:.+TZ".contains(character));
        is_numeric || is_time(text)
    };
    let mut moving = BTreeSet::new();
    for query in 0..one.0.len() {
        for member in one.members() {
            let fields =
                |reading: &Reading| reading.answer(query, member)?.content().map(Fields::of);
            let Some((old, new)) = fields(one).zip(fields(next)) else {
                continue;
            };
            moving.extend(old.differences(&new).into_iter().filter(|name| {
                old.values(name).len() == new.values(name).len()
                    && new.values(name).iter().all(is_measure)
            }));
        }
    }
    moving
}
