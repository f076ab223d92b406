//! Puts the questions of one check to the nodes.

use std::{collections::BTreeMap, fmt, net::SocketAddr, sync::OnceLock, time::Duration};

use harness_lab::{Address, ExitStatus, Node, Output, patience::scaled};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

pub use super::command::shell_variables;
use super::{
    answer::{Answer, Difference, Expectation},
    command::{Command, Unasked},
    interface::{Asked, HttpCall, SqlRoute},
    question::{HttpQuestion, Question, Request},
};
use crate::{
    scenario::{substitute, substituted},
    sql::question::{CheckDatabase, SqlRequest},
    systems::{System, certificate::KeyPair},
};

/// The time for one answer of HTTP or SQL.
const ANSWER_LIMIT: Duration = Duration::from_secs(40);
/// The time for one run of a command, unless its step allows more.
const COMMAND_LIMIT: Duration = Duration::from_secs(30);
const REPEAT_PAUSE: Duration = Duration::from_millis(200);
const STRANGER_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// The values that a step may name as `$NAME`.
pub type Values = BTreeMap<String, String>;

/// The members that a check can ask.
#[derive(Clone)]
pub struct Audience {
    /// The member that a step without `via` asks.
    pub own: Node,
    /// All members that are not down.
    pub members: Vec<Node>,
}

impl Audience {
    /// For any node but the check's own, that is the check's own. In a cluster of one, it is the same node.
    pub fn other_than(&self, node: &Node) -> &Node {
        let mut candidates = std::iter::once(&self.own).chain(&self.members);
        let other = candidates.find(|other| other.name != node.name);
        other.unwrap_or(&self.own)
    }
}

/// The answer of one node.
#[derive(Clone, Debug)]
pub struct Reply {
    pub node: String,
    /// The request as it was sent, in one line.
    pub request: String,
    pub answer: Answer,
    /// `None` if the answer is as expected.
    pub difference: Option<Difference>,
}

impl fmt::Display for Reply {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} on {}", self.request, self.node)?;
        match &self.difference {
            None => write!(out, " got {}", self.answer),
            Some(Difference { expected, actual }) => {
                write!(out, "\nexpected  {expected}\nactual    {actual}")
            }
        }
    }
}

/// What lasts from one step of a check to the next.
pub struct Asker {
    /// The value of `$unique`, which also names the check's database.
    unique: String,
    /// The certificate of `caller: stranger`.
    stranger: OnceLock<Result<KeyPair, String>>,
    database: Mutex<Option<CheckDatabase>>,
}

impl Default for Asker {
    fn default() -> Self {
        let since_1970 = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            unique: format!("u{:x}", since_1970.as_micros()),
            stranger: OnceLock::new(),
            database: Mutex::default(),
        }
    }
}

impl Asker {
    /// Asks one node, and again until it answers as expected or the question's patience ends. `picked` has further values.
    /// `Err` means that the harness could not ask.
    pub async fn ask(
        &self,
        system: &dyn System,
        question: &Question,
        target: (&Node, &Audience),
        picked: &Values,
    ) -> Result<Reply, String> {
        Ok(self.try_ask(system, question, target, picked).await?)
    }

    pub(super) async fn try_ask(
        &self,
        system: &dyn System,
        question: &Question,
        (node, audience): (&Node, &Audience),
        picked: &Values,
    ) -> Result<Reply, Unasked> {
        let mut values = self.values(system, node, audience)?;
        values.extend(picked.clone());
        let value = |name: &str| values.get(name).cloned();
        let until = Instant::now() + scaled(question.patience);
        loop {
            let answer = match &question.request {
                Request::Http(http) => {
                    let http = HttpQuestion {
                        path: substitute(&http.path, value),
                        body: http.body.as_ref().map(|body| substituted(body, &value)),
                        ..http.clone()
                    };
                    self.http(system, &http, node, audience).await?
                }
                Request::Sql {
                    request,
                    connection,
                } => {
                    let request = request.with_values(&value);
                    self.sql(system, &request, (node, *connection), audience)
                        .await?
                }
                Request::Shell(script) => {
                    let limit = question.within.unwrap_or_default().max(COMMAND_LIMIT);
                    let command = Command {
                        script: &substitute(script, |name| picked.get(name).cloned()),
                        values: &values,
                        limit: scaled(limit),
                        expected: question.expectation.outcome,
                    };
                    let output = command.run(system, node).await?;
                    answer_of_command(&output, &question.expectation)?
                }
            };
            let difference = question.expectation.difference(&answer, &value);
            if difference.is_none() || Instant::now() >= until {
                let request = match question.request {
                    Request::Shell(_) => question.describe(),
                    // The key and the certificate are long, and say nothing about the request.
                    _ => substitute(&question.describe(), |name| {
                        value(name).filter(|_| !["key", "certificate"].contains(&name))
                    }),
                };
                return Ok(Reply {
                    node: node.name.to_string(),
                    request,
                    answer,
                    difference,
                });
            }
            sleep(REPEAT_PAUSE).await;
        }
    }

    /// The values of a step on this node. `harness/manual/checks.md` describes them.
    pub fn values(
        &self,
        system: &dyn System,
        node: &Node,
        audience: &Audience,
    ) -> Result<Values, String> {
        let interface = system.interface();
        let of_node = |node: &Node| {
            let ip = node.member_address().to_string();
            let usual = [
                ("name", node.name.to_string()),
                ("address", ip.clone()),
                ("ip", ip),
            ];
            let own = interface.iter().flat_map(|it| it.values(node));
            BTreeMap::from_iter(usual.into_iter().chain(own))
        };
        let (mut values, other) = (of_node(node), of_node(audience.other_than(node)));
        let addresses = audience
            .members
            .iter()
            .map(|it| of_node(it)["address"].clone());
        let stranger = self.stranger()?;
        values.extend([
            ("other_name", other["name"].clone()),
            ("other_address", other["address"].clone()),
            ("addresses", Vec::from_iter(addresses).join(",")),
            ("unique", self.unique.clone()),
            ("certificate", stranger.certificate.clone()),
            ("key", stranger.key.clone()),
        ]);
        Ok(values
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect())
    }

    fn stranger(&self) -> Result<&KeyPair, String> {
        let make = || KeyPair::new(STRANGER_LIFETIME).map_err(|error| error.to_string());
        self.stranger
            .get_or_init(make)
            .as_ref()
            .map_err(Clone::clone)
    }

    async fn http(
        &self,
        system: &dyn System,
        question: &HttpQuestion,
        node: &Node,
        audience: &Audience,
    ) -> Asked {
        let call = HttpCall {
            question,
            to: node,
            other: audience.other_than(node),
            stranger: self.stranger()?,
            limit: scaled(ANSWER_LIMIT),
        };
        if let Some(interface) = system.interface()
            && let Some(asked) = interface.http(&call).await
        {
            return asked;
        }
        if question.caller.is_some() {
            return Err("the harness knows no certificates of this system's members".to_owned());
        }
        let at_port = |port| Address::Tcp(SocketAddr::new(node.member_address(), port));
        let address = question
            .port
            .map(at_port)
            .or_else(|| system.api_address(node));
        let address = address.ok_or("the system names no HTTP interface; add port: PORT")?;
        call.send_plainly(&address).await
    }

    async fn sql(
        &self,
        system: &dyn System,
        request: &SqlRequest,
        (node, connection): (&Node, usize),
        audience: &Audience,
    ) -> Asked {
        let interface = system.interface().ok_or("the system takes no SQL")?;
        let SqlRoute::OwnDatabase(connector) = interface.sql_route() else {
            let statement = request
                .as_text()
                .ok_or("the system takes only plain statements")?;
            return interface.query(node, statement, scaled(ANSWER_LIMIT)).await;
        };
        let mut database = self.database.lock().await;
        let database = database.get_or_insert_with(|| CheckDatabase::new(connector, &self.unique));
        let route = (node, &audience.members[..]);
        let sent = database.send(request, route, connection, scaled(ANSWER_LIMIT));
        Ok(sent.await.unwrap_or_else(|error| error.into_answer()))
    }
}

/// The answer of a command is its output. If it fails, its errors count too.
fn answer_of_command(output: &Output, expectation: &Expectation) -> Asked {
    if output.stdout_dropped_bytes > 0 && expectation.lacks.is_some() {
        return Err(
            "the output is too long to tell what it lacks; filter it in the command".to_owned(),
        );
    }
    let all = || {
        (output.stdout_text() + &output.stderr_text())
            .trim()
            .to_owned()
    };
    Ok(match output.status {
        ExitStatus::Code(0) => Answer::Success(output.stdout_text().into()),
        ExitStatus::Code(code) => Answer::Refusal {
            code: u16::try_from(code).ok(),
            content: all().into(),
        },
        _ => Answer::Missing(format!("the command was killed, or timed out: {}", all())),
    })
}
