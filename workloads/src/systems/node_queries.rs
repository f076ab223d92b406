//! System-independent helpers for querying nodes.

use std::{collections::BTreeMap, io, net::SocketAddr, time::Duration};

use harness_capabilities::CapabilityError;
use harness_lab::{Address, Node};
use hyper::Method;
use tokio::task::JoinSet;

use super::http;

const ANSWER_LIMIT_BYTES: usize = 1024 * 1024;

/// Runs the queries concurrently and returns the most common answer within `timeout`; `None` on a tie.
/// It does not wait for answers that can no longer change the result.
pub(super) async fn most_common_answer<F>(
    queries: impl Iterator<Item = F>,
    timeout: Duration,
) -> Option<String>
where
    F: Future<Output = Option<String>> + Send + 'static,
{
    let mut answers = JoinSet::new();
    for request in queries {
        answers.spawn(tokio::time::timeout(timeout, request));
    }
    let mut votes: BTreeMap<String, usize> = BTreeMap::new();
    while let Some(answer) = answers.join_next().await {
        if let Ok(Ok(Some(reply))) = answer {
            *votes.entry(reply).or_default() += 1;
        }
        if let Some(winner) = certain_winner(&votes, answers.len()) {
            // microcluster panics if a client hangs up during its handshake, so the other queries run to their end.
            answers.detach_all();
            return Some(winner.to_owned());
        }
    }
    None
}

/// The answer that stays ahead of every other, whatever the outstanding queries return.
fn certain_winner(votes: &BTreeMap<String, usize>, outstanding: usize) -> Option<&str> {
    let (first, most) = votes.iter().max_by_key(|(_, count)| **count)?;
    let others = votes.iter().filter(|(answer, _)| *answer != first);
    let second_most = others.map(|(_, count)| *count).max().unwrap_or(0);
    (*most > second_most + outstanding).then_some(first)
}

/// The status and the body of a GET on a node's own interface.
pub(super) async fn get(
    node: &Node,
    address: &Address,
    host: &str,
    path: &str,
    deadline: Duration,
) -> Result<(u16, Vec<u8>), CapabilityError> {
    let request = http::HttpRequest {
        method: &Method::GET,
        path,
        host,
        body: b"",
        answer_limit_bytes: ANSWER_LIMIT_BYTES,
        precondition: None,
    };
    let answer = http::send(node, address, request, deadline).await;
    let (status, body) =
        answer.map_err(|error| query_failed(node.name.as_str(), &error.to_string()))?;
    Ok((status.as_u16(), body.to_vec()))
}

pub(super) fn query_failed(node: &str, detail: &str) -> CapabilityError {
    CapabilityError::Failed {
        what: "a query".to_owned(),
        node: node.to_owned(),
        detail: detail.to_owned(),
    }
}

pub(super) fn socket_address(text: &str) -> io::Result<SocketAddr> {
    text.parse()
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "not an address and a port"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn most_common_answer_wins_unless_tied() {
        for (answers, expected) in [
            (vec![Some("a"), Some("b"), Some("a")], Some("a")),
            (vec![Some("a"), Some("b")], None),
            (vec![None, Some("b")], Some("b")),
            (vec![None, None], None),
            (vec![], None),
        ] {
            let queries = answers.iter().map(|reply| {
                let reply = reply.map(str::to_owned);
                async move { reply }
            });
            let reply = most_common_answer(queries, Duration::from_secs(1)).await;
            assert_eq!(reply.as_deref(), expected, "{answers:?}");
        }
        let late = std::iter::once(std::future::pending::<Option<String>>());
        assert_eq!(most_common_answer(late, Duration::from_secs(1)).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_node_is_waited_for_only_if_its_answer_matters() {
        let timeout = Duration::from_secs(5);
        for (answering, waited) in [(2, Duration::ZERO), (1, timeout)] {
            let queries = (0..=answering).map(|node| async move {
                if node == answering {
                    std::future::pending::<()>().await;
                }
                Some("a".to_owned())
            });
            let began = tokio::time::Instant::now();
            let reply = most_common_answer(queries, timeout).await;
            assert_eq!((reply.as_deref(), began.elapsed()), (Some("a"), waited));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_query_that_is_not_waited_for_is_not_aborted() {
        let (ended, mut ends) = tokio::sync::mpsc::unbounded_channel();
        let queries = [0, 0, 1].into_iter().map(|delay_s| {
            let ended = ended.clone();
            async move {
                tokio::time::sleep(Duration::from_secs(delay_s)).await;
                ended.send(delay_s).unwrap();
                Some("a".to_owned())
            }
        });
        most_common_answer(queries, Duration::from_secs(5)).await;
        drop(ended);
        let mut delays_s = Vec::new();
        while let Some(delay_s) = ends.recv().await {
            delays_s.push(delay_s);
        }
        assert_eq!(delays_s, [0, 0, 1]);
    }
}
