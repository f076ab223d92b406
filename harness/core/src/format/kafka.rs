//! The two fields by which Jepsen's Kafka workload says that a reader has moved.
//!
//! An [`Event`] has no further fields, so each becomes what it means: an operation, or a step of one. In that form it
//! survives a conversion to any format. Writing Jepsen's EDN or JSON restores the fields.
//!
//! | Jepsen's | as an event |
//! | --- | --- |
//! | `:f :assign, :seek-to-beginning? true` | the operation `assign-from-beginning` |
//! | `:rebalance-log [{:keys [7]}]` | a last step `["rebalance", [7]]` |

use serde_json::{Value, json};

use super::assemble::Fields;
use crate::event::Event;

pub(super) const SEEK_TO_BEGINNING: &str = "seek-to-beginning?";
pub(super) const REBALANCE_LOG: &str = "rebalance-log";

const ASSIGN: &str = "assign";
const ASSIGN_FROM_BEGINNING: &str = "assign-from-beginning";
const REBALANCE: &str = "rebalance";

/// Moves what the two fields say into `f` and `value`.
pub(super) fn absorb(fields: &mut Fields) {
    if fields.seeks_to_beginning == Some(Value::Bool(true))
        && let Some(f) = fields.f.as_mut().filter(|f| **f == ASSIGN)
    {
        *f = ASSIGN_FROM_BEGINNING.into();
    }
    let Some(Value::Array(rebalances)) = &fields.rebalance_log else {
        return;
    };
    let lists = rebalances
        .iter()
        .filter_map(|rebalance| rebalance["keys"].as_array());
    let keys: Vec<&Value> = lists.flatten().collect();
    if let Some(steps) = fields.value.as_array_mut()
        && !keys.is_empty()
        && steps.iter().any(is_poll)
    {
        steps.push(json!([REBALANCE, keys]));
    }
}

/// The event as Jepsen has it, with the name and the value of its further field. `None` if it has no such field.
pub(super) fn restore(event: &Event) -> Option<(Event, &'static str, Value)> {
    if &*event.f == ASSIGN_FROM_BEGINNING {
        let assign = Event {
            f: ASSIGN.into(),
            ..event.clone()
        };
        return Some((assign, SEEK_TO_BEGINNING, true.into()));
    }
    let (last, steps) = event.value.as_array()?.split_last()?;
    (last[0] == REBALANCE && steps.iter().any(is_poll)).then(|| {
        let mut poll = event.clone();
        poll.value = steps.into();
        (poll, REBALANCE_LOG, json!([{"keys": last[1]}]))
    })
}

fn is_poll(step: &Value) -> bool {
    step[0] == "poll"
}

#[cfg(test)]
mod tests {
    use crate::format::{Format, read_events, write};

    #[test]
    fn both_fields_are_written_as_jepsen_has_them() {
        let text = "\
{:index 0, :time 0, :process 1, :type :invoke, :f :assign, :value [7], :seek-to-beginning? true}
{:index 1, :time 1, :process 2, :type :info, :f :txn, :value [[:poll]], :error [:timeout \"\"], :rebalance-log [{:keys [7 8]}]}
";
        let (events, _) = read_events(text.as_bytes(), Format::Edn).unwrap();
        let mut written = Vec::new();
        write(&events, Format::Edn, &mut written).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), text);
    }
}
