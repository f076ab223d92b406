//! `three-source-agreement`: for every live node, database, truststore and raft hold the same members.
//!
//! A member that is in only some of them is reported with the sources that list it (`database+truststore,
//! not in raft`) and with the crashes known to cause that state. Caches are ignored, because they may be
//! derived from any of the three. Roles and names have their own invariants.

use harness_core::{
    history::Outcome,
    membership::{ChangeKind, known::Listing},
    view::{MemberState, Source},
};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    judgement::{InvariantFinding, InvariantJudgement, join_names},
    presence::{describe_copies, describe_interval},
    roster::Id,
    since::since,
};

pub(super) fn three_source_agreement(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let sources: Vec<Source> = analysis.rules.core_sources().collect();
    if sources.len() < 2 {
        let kept = sources.first().map_or("caches", |source| source.as_str());
        return InvariantJudgement::not_applicable(format!(
            "this system stores membership only in {kept}: there is nothing to compare"
        ));
    }
    InvariantJudgement::at_quiescence(analysis, "database, truststore and raft agree", |settled| {
        analysis
            .roster
            .ids()
            .filter_map(|id| disagreement(analysis, settled, &sources, id))
            .collect()
    })
}

/// The readings of one source, split by whether they list the member.
struct SourceSplit {
    source: Source,
    inside: Vec<usize>,
    outside: Vec<usize>,
}

impl SourceSplit {
    fn listing(&self) -> Listing {
        match (self.inside.is_empty(), self.outside.is_empty()) {
            (false, true) => Listing::All,
            (false, false) => Listing::Part,
            (true, _) => Listing::Absent,
        }
    }
}

fn disagreement(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    sources: &[Source],
    id: Id,
) -> Option<InvariantFinding> {
    let rows: Vec<SourceSplit> = sources
        .iter()
        .map(|source| {
            let of_source = settled
                .readings
                .iter()
                .copied()
                .filter(|number| analysis.readings[*number].view.source == *source);
            let (inside, outside) =
                of_source.partition(|number| analysis.readings[*number].lists(id));
            SourceSplit {
                source: *source,
                inside,
                outside,
            }
        })
        .collect();
    if rows.iter().all(|row| row.inside.is_empty()) || rows.iter().all(|row| row.outside.is_empty())
    {
        return None;
    }
    let name = analysis.name(id);
    let since_ns = since(analysis, settled, id);
    let story = format!(
        "{name} is in {}, but not in {}, {}.",
        describe_copies(analysis, rows.iter().flat_map(|row| &row.inside)),
        describe_copies(analysis, rows.iter().flat_map(|row| &row.outside)),
        describe_interval(since_ns, settled.until_ns)
    );
    let cause = settled.statuses[id].cause;
    let pending = rows
        .iter()
        .flat_map(|row| &row.inside)
        .flat_map(|number| analysis.readings[*number].entries(id))
        .any(|member| member.state == Some(MemberState::Pending));
    let listing = |source: Source| {
        let row = rows.iter().find(|row| row.source == source);
        row.map_or(Listing::Absent, SourceSplit::listing)
    };
    let found = [Source::Database, Source::Truststore, Source::Raft].map(listing);
    let effective = cause.filter(|cause| cause.operation.outcome != Outcome::Fail);
    let state = match effective.map(|cause| cause.kind) {
        Some(ChangeKind::Join) => "stuck half joined",
        Some(ChangeKind::Remove) => "stuck half removed",
        None => "in only some sources",
    };
    let compared = rows
        .iter()
        .flat_map(|row| row.inside.iter().chain(&row.outside));
    let mut finding = InvariantFinding::new(
        "half-a-member",
        format!("{name} in {}", region(analysis, &rows)),
        format!("{name} is {state}."),
        story,
    )
    .between(since_ns, settled.until_ns)
    .on(settled
        .live
        .iter()
        .map(|node| analysis.name(*node).to_owned()))
    .listing(analysis, id, &Vec::from_iter(compared.copied()))
    .caused_by(analysis, cause.as_ref());
    // Without a fault, a list of crashes would send the reader looking for one.
    let known = analysis.input.meta.known_behaviour.as_ref();
    let known = known.filter(|_| !analysis.input.faults.is_empty());
    let change = cause.map(|cause| cause.kind);
    finding.explanation = known.and_then(|known| known.explain_leftovers(change, found, pending));
    Some(finding)
}

/// `database+truststore, not in raft`, or `truststore (only on n1), not in database+raft`.
fn region(analysis: &MembershipAnalysis<'_>, rows: &[SourceSplit]) -> String {
    let mut inside: Vec<String> = Vec::new();
    let mut outside = Vec::new();
    for row in rows {
        match row.listing() {
            Listing::Absent => outside.push(row.source.as_str()),
            Listing::Part => {
                let mut nodes = super::judgement::nodes_of(analysis, &row.inside);
                nodes.sort_unstable();
                nodes.dedup();
                inside.push(format!("{} (only on {})", row.source, join_names(&nodes)));
            }
            Listing::All | Listing::Any => inside.push(row.source.as_str().to_owned()),
        }
    }
    let inside = inside.join("+");
    if outside.is_empty() {
        return inside;
    }
    format!("{inside}, not in {}", outside.join("+"))
}
