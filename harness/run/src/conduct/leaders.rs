//! Asks for the leader and the voters during the load, for the live display and the checker `service`.

use std::{sync::Arc, time::Duration};

use harness_core::{length, sync::Lock};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::ActiveRun;
use crate::recorder::Recorder;

const LEADER_INTERVAL: Duration = Duration::from_secs(1);
const VOTERS_INTERVAL: Duration = Duration::from_secs(5);
/// If asking took longer and found no leader, the nodes may just have been slow.
const PROMPT: Duration = Duration::from_millis(700);

impl ActiveRun<'_> {
    /// Asks until the result is dropped.
    pub(super) fn watch_leader(&self, recorder: &Recorder) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        let Some(cluster) = self.setup.system.capabilities().leader else {
            return tasks;
        };
        let shared = || {
            (
                Arc::clone(&cluster),
                self.setup.nodes.clone(),
                Arc::clone(&self.observed),
            )
        };
        let ((cluster, nodes, observed), shown, clock) =
            (shared(), self.live.leader(), recorder.clock());
        tasks.spawn(async move {
            loop {
                let asked_ns = clock.now_ns();
                let mut named = cluster.leader(&nodes).await;
                // A follower names a leader that has stepped down until its own timer ends.
                if let Some(node) = &named {
                    named = cluster.leader(std::slice::from_ref(node)).await;
                }
                let leader = named.map(|node| node.name.to_string());
                shown.locked().clone_from(&leader);
                if leader.is_some() || clock.now_ns() - asked_ns < length::ns(PROMPT) {
                    let leaders = &mut observed.locked().leaders;
                    if leaders.last().is_none_or(|(_, last)| *last != leader) {
                        leaders.push((clock.now_ns(), leader));
                    }
                }
                sleep(LEADER_INTERVAL).await;
            }
        });
        if self.daemons.is_none() {
            return tasks;
        }
        let ((cluster, nodes, observed), has_changes) = (shared(), self.membership.is_some());
        let has_settled = Arc::clone(&self.has_settled);
        tasks.spawn(async move {
            loop {
                let asked_ns = clock.now_ns();
                if let Some(voters) = cluster.voters(&nodes).await {
                    let names = Vec::from_iter(voters.iter().map(|node| node.name.to_string()));
                    let all = &mut observed.locked().voters;
                    // Of equal readings the first and the last suffice, unless one confirms a join or removal.
                    if !has_changes && matches!(&all[..], [.., (_, one), (_, two)] if *one == names && *two == names) {
                        all.pop();
                    }
                    all.push((asked_ns, names));
                }
                // A request with a member down is judged only if the voters were read since the last change.
                let _ = timeout(VOTERS_INTERVAL, has_settled.notified()).await;
            }
        });
        tasks
    }
}
