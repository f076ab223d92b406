//! The user of an image, looked up in the image's own files as a container runtime does it.

use std::{fs, io};

use rustix::{
    process::{Gid, Uid},
    thread::{set_thread_gid, set_thread_groups, set_thread_uid},
};

#[derive(Debug, PartialEq, Eq)]
pub struct Account {
    user: u32,
    group: u32,
    further_groups: Vec<u32>,
    pub home: String,
}

/// The fields of each line of `/etc/passwd` or `/etc/group`.
fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().map(|line| line.split(':').collect())
}

/// The number in a field of a row.
fn number(row: &[&str], field: usize) -> Option<u32> {
    row.get(field)?.parse().ok()
}

impl Account {
    /// `given` is `USER` or `USER:GROUP`, by name or number. A number needs no entry in the files.
    pub fn find(given: &str) -> io::Result<Self> {
        let table = |path| fs::read_to_string(path).unwrap_or_default();
        Self::in_tables(given, &table("/etc/passwd"), &table("/etc/group")).ok_or_else(|| {
            io::Error::other(format!(
                "the image has no account {given:?}; name one of its own under user, or a number"
            ))
        })
    }

    fn in_tables(given: &str, users: &str, groups: &str) -> Option<Self> {
        let (user, group) = given.split_once(':').unwrap_or((given, ""));
        let user = if user.is_empty() { "0" } else { user };
        let row = rows(users).find(|row| row[0] == user || row.get(2) == Some(&user));
        let row = row.unwrap_or_default();
        let mut account = Self {
            user: number(&row, 2).or(user.parse().ok())?,
            group: number(&row, 3).unwrap_or(0),
            further_groups: Vec::new(),
            home: (*row.get(5).unwrap_or(&"/")).to_owned(),
        };
        if group.is_empty() {
            let has_user = |members: &str| members.split(',').any(|it| Some(&it) == row.first());
            let own = rows(groups).filter(|group| group.get(3).is_some_and(|it| has_user(it)));
            account.further_groups = own.filter_map(|group| number(&group, 2)).collect();
        } else {
            let named = rows(groups).find(|row| row[0] == group);
            account.group = named.map_or(group.parse().ok(), |row| number(&row, 2))?;
        }
        // The kernel reads this number as "no change", which would leave the process root's.
        (account.user != u32::MAX && account.group != u32::MAX).then_some(account)
    }

    /// Changes only the calling thread, which an exec then makes the whole process.
    pub fn assume(&self) -> rustix::io::Result<()> {
        let groups = Vec::from_iter(self.further_groups.iter().copied().map(Gid::from_raw));
        set_thread_groups(&groups)?;
        set_thread_gid(Gid::from_raw(self.group))?;
        set_thread_uid(Uid::from_raw(self.user))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_and_groups_are_found_by_name_and_by_number() {
        let users = "root:x:0:0::/root:/bin/sh\ndb:x:999:998::/var/lib/db:/bin/false\n";
        let groups = "root:x:0:\ndb:x:998:\ndisk:x:6:other,db\n";
        for (given, expected) in [
            ("", Some((0, 0, vec![], "/root"))),
            ("db", Some((999, 998, vec![6], "/var/lib/db"))),
            ("999", Some((999, 998, vec![6], "/var/lib/db"))),
            ("db:disk", Some((999, 6, vec![], "/var/lib/db"))),
            ("65532:65532", Some((65532, 65532, vec![], "/"))),
            ("1001", Some((1001, 0, vec![], "/"))),
            ("nobody", None),
            ("db:staff", None),
            ("4294967295", None),
        ] {
            let expected = expected.map(|(user, group, further_groups, home)| Account {
                user,
                group,
                further_groups,
                home: home.to_owned(),
            });
            assert_eq!(
                Account::in_tables(given, users, groups),
                expected,
                "{given}"
            );
        }
    }
}
