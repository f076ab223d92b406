//! Reads what a wrong request must not change: the sources of membership, and the asked member's own files.

use std::time::Duration;

use futures_util::future::join_all;
use harness_capabilities::{SourceStore, Sources};
use harness_core::{
    membership::wrong::{ClusterState, EqualCopies},
    view::{LOG, Member, Reading, Source},
};
use harness_lab::{Exec, Node, patience::scaled, shell::quote};

use crate::{procedures::Work, systems::wrong::OwnFiles};

/// The time for one store. A copy that takes longer is left out of the comparison.
const STORE_LIMIT: Duration = Duration::from_secs(3);
const FILES_LIMIT: Duration = Duration::from_secs(10);
/// Stands in place of the digest of a file that only has to exist.
const NO_DIGEST: &str = "-";
/// Hexadecimal digits that are kept of a digest.
const DIGEST_DIGITS: usize = 16;

pub(super) async fn read(
    work: &Work<'_>,
    members: &[Node],
    files: Option<&OwnFiles>,
) -> ClusterState {
    let sources = work.capabilities.sources.as_deref();
    let (copies, listing) = tokio::join!(
        read_copies(sources, members),
        list_files(&work.nodes[0], files)
    );
    let mut state = listing.as_deref().map(parse_files).unwrap_or_default();
    state.copies = copies;
    state
}

async fn read_copies(sources: Option<&dyn Sources>, members: &[Node]) -> Vec<EqualCopies> {
    let Some(sources) = sources else {
        return Vec::new();
    };
    // A cache follows the other sources by timers of its own, so its changes prove nothing.
    let mut stores = Vec::from_iter(sources.stores());
    stores.retain(|store| store.source != Source::Cache);
    let mut reads = Vec::new();
    for node in members {
        reads.extend(stores.iter().map(|store| read_copy(sources, node, store)));
    }
    let mut all: Vec<EqualCopies> = Vec::new();
    for copy in join_all(reads).await.into_iter().flatten() {
        let is_equal = |other: &&mut EqualCopies| {
            (other.source, &other.label, &other.members)
                == (copy.source, &copy.label, &copy.members)
        };
        match all.iter_mut().find(is_equal) {
            Some(equal) => equal.nodes.extend(copy.nodes),
            None => all.push(copy),
        }
    }
    all
}

async fn read_copy(sources: &dyn Sources, node: &Node, store: &SourceStore) -> Option<EqualCopies> {
    let readings = sources.read(node, store, scaled(STORE_LIMIT)).await;
    let current = readings.into_iter().find(|it| it.label != Some(LOG))?;
    let Reading::Members(listed) = current.reading else {
        return None;
    };
    let without_status = |entry| Member {
        online: None,
        ..entry
    };
    let mut members = Vec::from_iter(listed.into_iter().map(without_status));
    members.sort_unstable();
    Some(EqualCopies {
        source: store.source,
        label: store.label.map(str::to_owned),
        nodes: vec![node.name.to_string()],
        members,
    })
}

/// Prints a line `DIGEST  NAME` for each file that exists. A folder that is gone has no files.
fn listing_script(files: &OwnFiles) -> String {
    format!(
        r#"cd {folder} 2>/dev/null || exit 0
for file in {lasting}; do [ -e "$file" ] && echo "{NO_DIGEST}  $file"; done
sha256sum -- {constant} </dev/null 2>/dev/null
exit 0"#,
        folder = quote(&files.folder.display().to_string()),
        lasting = files.lasting.join(" "),
        constant = files.constant.join(" "),
    )
}

async fn list_files(member: &Node, files: Option<&OwnFiles>) -> Option<String> {
    let exec = Exec::shell(listing_script(files?)).timeout(scaled(FILES_LIMIT));
    let output = member.transport.exec(exec).await.ok()?;
    output.status.success().then(|| output.stdout_text())
}

fn parse_files(listing: &str) -> ClusterState {
    let mut state = ClusterState::default();
    let constant = state.constant_files.insert([].into());
    for (digest, name) in listing.lines().filter_map(|line| line.split_once("  ")) {
        if digest == NO_DIGEST {
            state.lasting_files.push(name.to_owned());
        } else {
            let digest = digest.chars().take(DIGEST_DIGITS).collect();
            constant.insert(name.to_owned(), digest);
        }
    }
    state
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    #[test]
    fn the_listing_has_the_files_that_exist() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["server.key", "log"] {
            fs::write(folder.path().join(name), "abc").unwrap();
        }
        let files = OwnFiles {
            folder: folder.path().to_owned(),
            constant: &["*.key", "*.tar.gz"],
            lasting: &["log", "socket"],
        };
        let list = || {
            let script = listing_script(&files);
            let output = Command::new("sh").args(["-c", &script]).output().unwrap();
            assert!(output.status.success());
            parse_files(&String::from_utf8(output.stdout).unwrap())
        };
        let key = ("server.key".to_owned(), "ba7816bf8f01cfea".to_owned());
        assert_eq!(list().constant_files, Some([key].into()));
        assert_eq!(list().lasting_files, ["log"]);
        fs::remove_dir_all(folder.path()).unwrap();
        assert_eq!(list().constant_files, Some([].into()));
    }
}
