//! Whether the machines of a lab reach each other at the ports of the system.
//!
//! Each machine listens while the others connect, so a refusal comes from a firewall and not from a
//! stopped system. Both sides are in Perl, which Debian and Ubuntu always install.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{Check, ConnectedMachine, GRACE, SystemNeeds};
use crate::{host::in_parallel, patience::scaled, shell::quote};

/// Time for a machine to start listening.
const LISTEN_LIMIT: Duration = Duration::from_secs(8);
/// Time that a connection may take, in seconds.
const CONNECT_LIMIT_S: u64 = 4;

/// Listens until stdin closes, at most a minute. Prints the result for each port.
const LISTEN: &str = r#"use strict; use Socket qw(:DEFAULT getaddrinfo AI_NUMERICHOST); $| = 1; alarm 60;
my ($address, @ports) = @ARGV; my (@open, @said);
for my $port (@ports) {
  my ($error, $at) = getaddrinfo($address, $port, { flags => AI_NUMERICHOST, socktype => SOCK_STREAM });
  socket(my $socket, $at->{family}, SOCK_STREAM, 0); setsockopt($socket, SOL_SOCKET, SO_REUSEADDR, 1);
  my $good = bind($socket, $at->{addr}) && listen($socket, 64);
  push @said, "$port=" . ($good ? "open" : $!{EADDRINUSE} ? "taken" : "$!"); push @open, $socket;
}
print join(";", @said), "\n"; sysread(STDIN, my $end, 1);"#;

/// Connects to address and port pairs in parallel. Prints the result for each.
const CONNECT: &str = r#"use strict; use Fcntl; use Socket qw(:DEFAULT getaddrinfo AI_NUMERICHOST);
my ($limit, @to) = @ARGV; my %open; my $end = time + $limit;
while (my ($address, $port) = splice(@to, 0, 2)) {
  my ($error, $at) = getaddrinfo($address, $port, { flags => AI_NUMERICHOST, socktype => SOCK_STREAM });
  socket(my $socket, $at->{family}, SOCK_STREAM, 0); fcntl($socket, F_SETFL, O_NONBLOCK);
  if (connect($socket, $at->{addr})) { print "$address $port open\n" }
  elsif ($!{EINPROGRESS}) { $open{fileno $socket} = [$socket, "$address $port"] }
  else { print "$address $port $!\n" }
}
while (%open && time < $end) {
  my $bits = ""; vec($bits, $_, 1) = 1 for keys %open;
  select(undef, my $ready = $bits, undef, 0.2);
  for my $at (keys %open) {
    next unless vec($ready, $at, 1);
    $! = unpack("i", getsockopt($open{$at}[0], SOL_SOCKET, SO_ERROR));
    print $open{$at}[1], ($! + 0 ? " $!" : " open"), "\n"; delete $open{$at};
  }
}
print "$_->[1] no answer\n" for values %open;"#;

/// `program` must not contain single quotes.
fn perl(program: &str, arguments: &[String]) -> String {
    let words: Vec<String> = arguments.iter().map(|word| quote(word)).collect();
    format!("exec env LC_ALL=C perl -e '{program}' {}", words.join(" "))
}

pub(super) fn all(machines: Vec<ConnectedMachine>, needs: &SystemNeeds) -> Vec<(String, Check)> {
    if machines.len() < 2 || needs.ports.is_empty() {
        return Vec::new();
    }
    let ports: Vec<String> = needs.ports.iter().map(u16::to_string).collect();
    let opened = open_ports(&ports);
    let machines: Vec<Arc<ConnectedMachine>> = machines.into_iter().map(Arc::new).collect();
    let mut findings = Vec::new();
    let listening = in_parallel(machines.clone(), scaled(LISTEN_LIMIT) + GRACE, {
        let ports = ports.clone();
        move |machine: Arc<ConnectedMachine>| {
            let address = machine.node.address.to_string();
            let command = perl(LISTEN, &[&[address][..], &ports].concat());
            let deadline = Instant::now() + scaled(LISTEN_LIMIT);
            machine.session.keep_running(&command, deadline).ok()
        }
    });
    let mut there = Vec::new();
    for (machine, listening) in machines.iter().zip(&listening) {
        let output = listening.iter().flatten().next();
        let output = output.map_or("no answer", |(_, line)| line.as_str());
        let (listens, found) = listens(output, machine.is_ours);
        let name = machine.node.name.to_string();
        findings.extend(found.into_iter().map(|finding| (name.clone(), finding)));
        if listens {
            there.push(Arc::clone(machine));
        }
    }
    let targets: Vec<(String, String)> = there
        .iter()
        .map(|machine| {
            (
                machine.node.name.to_string(),
                machine.node.address.to_string(),
            )
        })
        .collect();
    let attempts = targets.len().saturating_sub(1) * ports.len();
    let tried = in_parallel(there.clone(), scaled(LISTEN_LIMIT) + GRACE, {
        let targets = targets.clone();
        move |machine: Arc<ConnectedMachine>| {
            let mut arguments = vec![CONNECT_LIMIT_S.to_string()];
            let others = targets
                .iter()
                .filter(|(name, _)| *name != machine.node.name.as_str());
            for (_, address) in others {
                arguments.extend(
                    ports
                        .iter()
                        .flat_map(|port| [address.clone(), port.clone()]),
                );
            }
            let deadline = Instant::now() + scaled(LISTEN_LIMIT);
            let ran = machine
                .session
                .run(&perl(CONNECT, &arguments), false, deadline);
            ran.map(|ran| ran.text).unwrap_or_default()
        }
    });
    for (machine, text) in there.iter().zip(tried) {
        let name = machine.node.name.to_string();
        let text = text.unwrap_or_default();
        let closed = closed(&text, &targets, &opened);
        if closed.is_empty() {
            findings.push((name, all_open(&text, attempts)));
        } else {
            findings.extend(closed.into_iter().map(|finding| (name.clone(), finding)));
        }
    }
    findings
}

/// Passes only if every attempt reported an open port. A script that failed reports none.
fn all_open(text: &str, attempts: usize) -> Check {
    let open = text.lines().filter(|line| line.ends_with(" open")).count();
    if open == attempts {
        return Check::pass("ports", "reaches the others");
    }
    let detail = format!("only {open} of {attempts} connections to the others could be tried");
    Check::warn("ports", detail, "run this command again")
}

fn open_ports(ports: &[String]) -> String {
    format!(
        "let the machines reach each other at TCP {} (firewall, security group)",
        ports.join(" and ")
    )
}

/// Parses the listener's output: whether it listens, and any findings.
fn listens(output: &str, is_ours: bool) -> (bool, Vec<Check>) {
    let mut findings = Vec::new();
    for part in output.split(';') {
        let warn = |detail: String, remedy: &str| Check::warn("ports", detail, remedy);
        match part.split_once('=') {
            Some((_, "open")) => {}
            // An earlier run left its system running.
            Some((_, "taken")) if is_ours => {}
            Some((port, "taken")) => findings.push(warn(
                format!("something listens at TCP {port} already"),
                "ss -ltnp there shows what; stop it, unless it is what an earlier run left",
            )),
            Some((_, why)) => {
                let detail = format!("does not have the address that lab.yaml gives it: {why}");
                let remedy = "write as `address` one that `ip address` shows there; `host` is for where this machine reaches it";
                let finding = Check::fail("address", detail, remedy);
                return (false, vec![finding]);
            }
            None => {
                let detail = format!("could not be tried: {output}");
                return (false, vec![warn(detail, "apt-get install perl")]);
            }
        }
    }
    (true, findings)
}

/// Machines that could not be reached, with the ports and the reason.
fn closed(text: &str, targets: &[(String, String)], remedy: &str) -> Vec<Check> {
    let mut closed: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for line in text.lines() {
        let mut words = line.splitn(3, ' ');
        let (Some(address), Some(port), Some(how)) = (words.next(), words.next(), words.next())
        else {
            continue;
        };
        let target = targets.iter().find(|(_, its)| its == address);
        if let (Some((name, _)), true) = (target, how != "open") {
            closed.entry((name, how)).or_default().push(port);
        }
    }
    let finding = |((name, how), ports): ((&str, &str), Vec<&str>)| {
        let detail = format!("cannot reach {name} at TCP {}: {how}", ports.join(" and "));
        Check::fail("ports", detail, remedy)
    };
    closed.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead as _, BufReader},
        net::TcpListener,
        process::{Command, Stdio},
    };

    use super::{super::CheckStatus, *};

    #[test]
    fn connections_that_were_not_tried_do_not_pass() {
        assert_eq!(
            all_open("192.0.2.2 9001 open\n", 1).status,
            CheckStatus::Pass
        );
        assert_eq!(all_open("", 1).status, CheckStatus::Warn);
    }

    /// Runs both programs on loopback with a free, a taken and a closed port.
    #[test]
    fn open_and_closed_ports_are_distinguished() {
        let port_of = |listener: &TcpListener| listener.local_addr().unwrap().port().to_string();
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let (free, nobody) = (
            TcpListener::bind("127.0.0.1:0").unwrap(),
            TcpListener::bind("127.0.0.1:0").unwrap(),
        );
        let ports = [port_of(&free), port_of(&taken), port_of(&nobody)];
        drop((free, nobody));
        let shell = |program: &str, arguments: &[&str]| {
            let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            let mut command = Command::new("/bin/sh");
            command.args(["-c", &perl(program, &arguments)]);
            command.stdin(Stdio::piped()).stdout(Stdio::piped());
            command
        };
        let mut listener = shell(LISTEN, &["127.0.0.1", &ports[0], &ports[1]])
            .spawn()
            .unwrap();
        let mut output = String::new();
        BufReader::new(listener.stdout.take().unwrap())
            .read_line(&mut output)
            .unwrap();
        assert_eq!(
            output.trim(),
            format!("{}=open;{}=taken", ports[0], ports[1])
        );
        let (is_there, findings) = listens(output.trim(), false);
        assert!(is_there && findings.len() == 1, "{findings:?}");
        let to: Vec<&str> = ports.iter().flat_map(|port| ["127.0.0.1", port]).collect();
        let tried = shell(CONNECT, &[&["4"][..], &to].concat())
            .output()
            .unwrap();
        let text = String::from_utf8(tried.stdout).unwrap();
        let targets = [("n2".to_owned(), "127.0.0.1".to_owned())];
        let closed = closed(&text, &targets, "open it");
        let expected = format!("cannot reach n2 at TCP {}: Connection refused", ports[2]);
        assert_eq!(closed.len(), 1, "{text}");
        assert_eq!(closed[0].detail, expected);
        // Closing stdin ends the listener.
        drop(listener.stdin.take());
        assert!(listener.wait().unwrap().success());
    }

    #[test]
    fn unassigned_address_is_reported() {
        let (is_there, findings) = listens("9001=Cannot assign requested address", false);
        assert!(!is_there);
        assert!(findings[0].detail.contains("Cannot assign"), "{findings:?}");
        let (is_there, findings) = listens("env: 'perl': No such file or directory", false);
        assert!(!is_there && findings[0].detail.contains("No such file"));
    }
}
