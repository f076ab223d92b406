//! Reads members from the output of a command, by JSON paths or by a pattern.

use harness_core::view::{Member, MemberState, Role};
use regex_lite::Regex;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::format::{JsonPaths, ReaderDefinition, RoleWord};

/// What a reader can say about a member.
pub const FIELDS: [&str; 5] = ["name", "address", "id", "role", "fingerprint"];

/// Far more than a lab has nodes.
const MAX_MEMBERS: usize = 1_000;

/// A member, with its id as the product prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedMember {
    pub member: Member,
    pub id: Option<String>,
}

type MemberFields = [Option<String>; FIELDS.len()];

fn at<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    let mut steps = path.split('.').filter(|step| !step.is_empty());
    steps.try_fold(value, |value, step| match value {
        Value::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => value.get(step),
    })
}

fn json_rows(paths: Option<&JsonPaths>, output: &str) -> Result<Vec<MemberFields>, String> {
    let whole: Value =
        serde_json::from_str(output).map_err(|error| format!("it is not JSON: {error}"))?;
    let place = paths.map_or("", |paths| &paths.members);
    let members = at(&whole, place).and_then(Value::as_array);
    let members = members.ok_or_else(|| format!("it has no array at the path {place:?}"))?;
    let paths = paths.map_or(FIELDS.map(Some), |it| {
        [&it.name, &it.address, &it.id, &it.role, &it.fingerprint].map(Option::as_deref)
    });
    let text = |member, path: Option<&str>| match at(member, path?)? {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    };
    Ok(members
        .iter()
        .map(|member| paths.map(|path| text(member, path)))
        .collect())
}

/// `10.0.0.1:2380` of `http://10.0.0.1:2380/` or `tcp:10.0.0.1:2380`.
pub fn without_scheme(address: &str) -> &str {
    let rest = match address.split_once("://") {
        Some((_, rest)) => rest,
        None => ["tcp:", "ssl:"]
            .iter()
            .find_map(|it| address.strip_prefix(it))
            .unwrap_or(address),
    };
    rest.trim_end_matches('/')
}

/// An id that is no number gets one from its digest.
fn number(id: &str, is_hex: bool) -> u64 {
    u64::from_str_radix(id, if is_hex { 16 } else { 10 }).unwrap_or_else(|_| {
        let digest = Sha256::digest(id);
        digest[..8]
            .iter()
            .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
    })
}

impl ReaderDefinition {
    /// The error says why the output shows no members. Only JSON can show an empty list.
    pub(super) fn entries(
        &self,
        pattern: Option<&Regex>,
        output: &str,
    ) -> Result<Vec<ListedMember>, String> {
        let rows = match pattern {
            None => json_rows(self.json.as_ref(), output)?,
            Some(pattern) => pattern
                .captures_iter(output)
                .take(MAX_MEMBERS + 1)
                .map(|found| FIELDS.map(|field| Some(found.name(field)?.as_str().to_owned())))
                .collect(),
        };
        if rows.is_empty() && pattern.is_some() {
            return Err("the pattern matches nothing".to_owned());
        }
        if rows.len() > MAX_MEMBERS {
            return Err(format!(
                "it shows more than {MAX_MEMBERS} members; narrow the command or its pattern"
            ));
        }
        rows.into_iter().map(|row| self.entry(row)).collect()
    }

    fn entry(&self, row: MemberFields) -> Result<ListedMember, String> {
        let [name, address, id, role, fingerprint] =
            row.map(|text| text.filter(|text| !text.is_empty()));
        if [&name, &address, &id, &fingerprint]
            .iter()
            .all(|it| it.is_none())
        {
            return Err("a member has no name, address or id".to_owned());
        }
        let word = match (self.roles.get(role.as_deref().unwrap_or_default()), role) {
            (Some(word), _) => Some(*word),
            (None, None) => None,
            (None, Some(text)) => Some(
                serde_json::from_value(text.as_str().into())
                    .map_err(|_| format!("the role {text:?} is unknown; add it to roles"))?,
            ),
        };
        let member = Member {
            name,
            address: address.map(|address| without_scheme(&address).to_owned()),
            fingerprint,
            raft_id: id.as_deref().map(|id| number(id, self.hex_ids)),
            role: word.and_then(|word| match word {
                RoleWord::Voter => Some(Role::Voter),
                RoleWord::StandBy => Some(Role::StandBy),
                RoleWord::Spare => Some(Role::Spare),
                RoleWord::Pending => None,
            }),
            state: matches!(word, Some(RoleWord::Pending)).then_some(MemberState::Pending),
            online: None,
        };
        Ok(ListedMember { member, id })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(fields: &str, output: &str) -> Result<String, String> {
        let reader: ReaderDefinition =
            serde_yaml::from_str(&format!("{{run: x, {fields}}}")).unwrap();
        let pattern = reader.pattern.as_deref().map(|it| Regex::new(it).unwrap());
        let entries = reader.entries(pattern.as_ref(), output)?;
        Ok(
            serde_json::to_string(&Vec::from_iter(entries.into_iter().map(|it| it.member)))
                .unwrap(),
        )
    }

    #[test]
    fn an_id_above_2_to_the_53_is_the_same_in_json_and_in_hexadecimal() {
        let expected =
            r#"[{"address":"10.0.0.1:2380","raft_id":10276657743932975437,"role":"voter"}]"#;
        let by_json = read(
            r#"json: {members: all.m, name: name, id: ID, address: urls.0, role: learner}, roles: {"": voter}"#,
            r#"{"all":{"m":[{"ID":10276657743932975437,"name":"","urls":["http://10.0.0.1:2380"]}]}}"#,
        );
        assert_eq!(by_json.unwrap(), expected);
        let by_pattern = read(
            r"pattern: '(?<id>\w+) at (?<address>\S+) (?<role>\w+)', hex-ids: true",
            "servers:\n8e9e05c52164694d at tcp:10.0.0.1:2380 voter\n",
        );
        assert_eq!(by_pattern.unwrap(), expected);
    }

    #[test]
    fn output_without_members_is_an_error_and_not_an_empty_list() {
        for (fields, output, expected) in [
            ("", "", "not JSON"),
            (
                "pattern: '(?<name>n)'",
                &"n".repeat(100_000),
                "more than 1000 members",
            ),
            ("json: {members: m}", r#"{"error":"no leader"}"#, "no array"),
            ("", r#"[{"nam":"n1"}]"#, "no name, address or id"),
            ("", r#"[{"name":"n1","role":"boss"}]"#, "add it to roles"),
            (
                "pattern: '(?<name>n[0-9])'",
                "unknown cluster",
                "matches nothing",
            ),
        ] {
            let error = read(fields, output).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
