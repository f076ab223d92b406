//! A test of a system of one's own: registers on a primary, which copies them to its backups.
//!
//!     cargo run --example register -- run --system registers --nemesis partition --local-reads

use std::{process::ExitCode, sync::Arc};

use harness::{
    prelude::*,
    serde_json::{Value, json},
    tokio::io::{AsyncReadExt as _, AsyncWriteExt as _},
};

fn main() -> ExitCode {
    harness::main(&Registry::default().system(&SYSTEM))
}

static SYSTEM: SystemDescriptor = SystemDescriptor {
    options: &[OptionSpec::new(
        "local-reads",
        Type::Switch,
        "The bug: backups answer reads",
    )],
    workloads: &[&register::DESCRIPTOR],
    ..SystemDescriptor::new("registers", "a primary and its backups", |values| {
        let bug = u8::from(values.switch("local-reads"));
        Ok(Configured::new(move |nodes| {
            let all: Vec<String> = nodes.iter().map(|node| node.address.to_string()).collect();
            Registers(SupervisedProgram::new(PROCESS, move |node| {
                let own = [
                    "perl",
                    "-e",
                    SERVER,
                    PROCESS.base,
                    &bug.to_string(),
                    &node.address.to_string(),
                ];
                [own.map(String::from).to_vec(), all.clone()].concat()
            }))
        }))
    })
};

const PROCESS: Supervised = Supervised {
    program: "perl",
    base: "/srv/harness/registers",
    log: "log",
    stop_wait_s: 5,
};

/// The system under test. A request is one line such as `["cas",[7,[1,2]]]`, and a register is a symbolic link.
const SERVER: &str = r#"
use strict; use warnings; use IO::Socket::INET;
my ($folder, $local_reads, $own, $primary, @backups) = @ARGV;
chdir $folder; $SIG{PIPE} = 'IGNORE';
sub answer_of { $_[0]->sockopt(SO_RCVTIMEO, pack 'qq', 1, 0); readline($_[0]) // '' }
sub send_to { my $to = IO::Socket::INET->new(PeerAddr => "$_[0]:7000", Timeout => 0.2); $to && print($to $_[1]) && $to }
my $server = IO::Socket::INET->new(LocalPort => 7000, Listen => 128, ReuseAddr => 1) or die $!;
warn "listening\n";
while (my $client = $server->accept) {
    my $line = answer_of($client);
    my ($f, $key, @values) = $line =~ /\w+/g or next;
    my $now = readlink("r$key") // 'null';
    if ($own ne $primary && $f ne 'copy' && !($f eq 'read' && $local_reads)) {
        my $forwarded = send_to($primary, $line);
        print $client $forwarded ? answer_of($forwarded) : 'unsent';
    } elsif ($f eq 'read') { print $client $now }
    elsif ($f eq 'cas' && $now ne $values[0]) { print $client 'mismatch' }
    else {
        unlink 'new'; symlink $values[-1], 'new'; rename 'new', "r$key";
        if ($own eq $primary) { send_to($_, "copy $key $values[-1]\n") for @backups }
        print $client 'done';
    }
}"#;

struct Registers(SupervisedProgram);

#[async_trait]
impl System for Registers {
    fn name(&self) -> &'static str {
        SYSTEM.name
    }

    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        self.0.wipe(node).await
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        self.0.start_all(nodes).await
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        self.0.exits(node).await
    }

    fn clients(&self, nodes: &[Node], _workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        self.probes(nodes)
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        Arc::new(PerNode::new(nodes, |node, _| Box::new(ClientOn(node))))
    }
}

struct ClientOn(Node);

#[async_trait]
impl Client for ClientOn {
    async fn invoke(&mut self, op: Invocation<'_>) -> Completion {
        let request = match op.f {
            "availability" => json!(["write", "probe", 1]),
            f => json!([f, op.value]),
        };
        let server = Address::Tcp((self.0.address, 7000).into());
        let mut stream = match self.0.transport.connect(&server, op.deadline).await {
            Ok(stream) => stream,
            Err(error) => return Completion::fail("not-sent", error),
        };
        // After an error the answer is empty, and the operation may or may not have happened.
        let mut answer = String::new();
        let _ = stream.write_all(format!("{request}\n").as_bytes()).await;
        let _ = stream.read_to_string(&mut answer).await;
        match (answer.as_str(), answer.parse::<Value>()) {
            ("done", _) => Completion::Ok(op.value.clone()),
            ("mismatch", _) => Completion::fail(MISMATCH, "the register has another value"),
            ("unsent", _) => Completion::fail("not-sent", "the primary cannot be reached"),
            (_, Ok(value)) => Completion::Ok(json!([op.value[0], value])),
            _ => Completion::info("no-answer", answer),
        }
    }
}
