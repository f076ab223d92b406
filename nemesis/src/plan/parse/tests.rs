//! Valid and invalid values of `--nemesis`.

use super::*;
use crate::targeting::Count;

fn list(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn lanes_round_trip() {
    let cases = [
        ("partition", &faults::partition::FAULT, Target::Random),
        (
            "partition:leader",
            &faults::partition::FAULT,
            Target::Nodes(Selector::Leader),
        ),
        (
            "partition:majorities-ring",
            &faults::partition::FAULT,
            Target::MajoritiesRing,
        ),
        (
            "kill:minority",
            &faults::kill::FAULT,
            Target::Nodes(Selector::Minority(Count::Voters)),
        ),
        (
            "stop:nodes:majority",
            &faults::stop::FAULT,
            Target::Nodes(Selector::Majority(Count::Nodes)),
        ),
        (
            "pause:all",
            &faults::pause::FAULT,
            Target::Nodes(Selector::All),
        ),
        (
            "kill:n1+n2",
            &faults::kill::FAULT,
            Target::Nodes(Selector::List(list(&["n1", "n2"]))),
        ),
        (
            "partition:n1+n2|n3+n4+n5",
            &faults::partition::FAULT,
            Target::Groups(vec![list(&["n1", "n2"]), list(&["n3", "n4", "n5"])]),
        ),
    ];
    for (text, kind, target) in cases {
        let trigger = None;
        let lane = Lane {
            kind,
            options: FaultOptions::default(),
            target,
            trigger,
        };
        assert_eq!(parse(text), Ok(vec![lane]), "{text}");
        assert_eq!(parse(text).unwrap()[0].to_string(), text);
    }
    for text in [
        "partition:mute:n1+n2",
        "restart:minority",
        "reboot:leader@join+1ms..5ms",
        "wipe:one",
        "leader-transfer:n2+n3",
        "partition:deaf:minority",
        "partition:mute:subject@join",
        "kill:subject@join+300ms",
        "partition@remove.done",
        "stop:n1+n2@join+0ms..1500ms",
        "kill:subject@join/fn=github.com/lxc/lxd/lxd/cluster.Join",
        "pause:leader@fn=main.(*App).run.func1#2",
        "partition:mute:n4@remove.done+1ms..5ms/fn=main.run@0x4010",
        "loss",
        "loss/share=30%:leader@join+1ms",
        "bitflip/at=10%/file=open-*/kill=no:n1+n2",
        "truncate/file=member/wal/*.wal/keep=10%:n1",
        "clock/by=-2s:subject@remove.done",
        "kill:follower",
        "partition:deaf:follower@fn=main.run",
        "io-error/ops=sync:joiner@join/fn=main.run",
    ] {
        assert_eq!(parse(text).unwrap()[0].to_string(), text);
    }
    assert_eq!(parse("none"), Ok(vec![]));
    assert_eq!(parse(" partition , kill:one ").unwrap().len(), 2);
}

#[test]
fn every_word_reads_back() {
    for kind in faults::FAULTS.all() {
        for target in kind.targets.words() {
            assert_eq!(parse_target(kind, &target.to_string()).as_ref(), Ok(target));
            assert!(kind.targets.accepts(target) && !target.meaning(kind.targets).is_empty());
        }
    }
}

#[test]
fn errors_list_the_alternatives() {
    for (text, fragments) in [
        (
            "",
            &[
                "part 1",
                "partition, kill, stop, pause, ",
                "clock, delay, none",
            ][..],
        ),
        ("kill,,stop", &["part 2", "\"kill,,stop\""]),
        ("packet,stop", &["use --nemesis slow,"]),
        ("disk:one", &["disk-full --data-size"]),
        ("partition,member", &["use --workload membership"]),
        ("kill,none", &["none alone"]),
        (
            "partitoin:leader",
            &["\"partitoin\"", "did you mean \"partition\"?", "kill"],
        ),
        ("partition=leader", &["did you mean \"partition:leader\"?"]),
        ("partition:n1,n2|n3", &["\"n2|n3\"", "joined by +"]),
        ("kill:mute:n1", &["only a partition has a direction"]),
        ("partition:mute:halves", &["only nodes can be mute"]),
        ("partition:mute:n1|n2", &["only nodes can be mute"]),
        ("partition:deaf:subject", &["waits for none"]),
        ("kill:halves", &["only other faults", "minority"]),
        ("partition:all", &["only other faults", "bridge"]),
        ("kill:n1|n2", &["only a partition has groups"]),
        ("kill:n1++n2", &["name is missing"]),
        ("kill:n1+n1", &["n1 is in it twice"]),
        ("kill:", &["name is missing"]),
        (
            "kill:subject",
            &["waits for none", "kill:subject@join+300ms"],
        ),
        ("kill@join+3", &["no unit"]),
        ("kill:subject@fn=main.run", &["waits for none"]),
        ("kill@fn=main.run", &["watched on one node"]),
        ("kill:n1+n2@fn=main.run", &["watched on one node"]),
        ("partition:halves@fn=main.run", &["watched on one node"]),
        (
            "stop:n1@fn=main.run",
            &["asked to stop", "use partition, kill, pause, "],
        ),
        (
            "reboot:n1@fn=main.run",
            &["needs one that runs", "use partition, kill, pause, "],
        ),
        ("wipe:all", &["only other faults", "minority"]),
        ("leader-transfer:leader", &["only other faults", "one"]),
        (
            "loss/shar=3%",
            &["loss has no option \"shar\"", "did you mean \"share\"?"],
        ),
        ("loss/share=0%", &["share=0%", "1% to 100%"]),
        (
            "rate/1mbit",
            &["\"1mbit\" is not an option", "rate/bw=256kbit"],
        ),
        ("rate/bw=1mbit/bw=2mbit", &["bw twice"]),
        ("wipe/bw=1mbit:one", &["wipe has no options"]),
        ("los/share=3%", &["\"los\""]),
        ("memory:halves", &["only other faults"]),
        ("fds:n1@fn=main.run", &["use partition, kill, pause, "]),
        (
            "kill:nodes:majoritty",
            &["did you mean \"nodes:majority\"?"],
        ),
    ] {
        let message = parse(text).unwrap_err().to_string().replace('`', "");
        for fragment in fragments {
            assert!(message.contains(fragment), "{text}: {message}");
        }
    }
    assert!(matches!(
        parse(&"kill,".repeat(20)),
        Err(ParseError::TooMany { .. })
    ));
}

#[test]
fn an_alias_of_an_operation_needs_that_operation() {
    let check = |text: &str, nodes: &[&str]| {
        let checked = check_nodes(&parse(text).unwrap(), nodes);
        checked.map_err(|error| error.to_string())
    };
    let nodes = ["n1", "n2", "n3"];
    for text in [
        "kill:follower",
        "leader-transfer:follower",
        "partition:mute:first",
        "kill:joiner@join+300ms",
        "kill:removed@remove/fn=main.run",
    ] {
        assert_eq!(check(text, &nodes), Ok(()), "{text}");
    }
    for (text, fragment) in [
        ("kill:joiner", "write kill:joiner@join+300ms"),
        ("kill:removed@join", "write kill:removed@remove+300ms"),
        ("kill:joiner@join/log=ready", "subject of a join"),
        ("kill:issuer@join", "--only join:NODE"),
        ("kill:folower", "did you mean \"follower\"?"),
    ] {
        let message = check(text, &nodes).unwrap_err();
        assert!(message.contains(fragment), "{text}: {message}");
    }
    assert!(check("kill:follower", &["n1"]).is_err());
    assert_eq!(check("kill:joiner", &["joiner", "n2"]), Ok(()));
}

#[test]
fn nodes_are_checked_once_they_are_known() {
    let nodes = ["n1", "n2", "n3"];
    let check = |text: &str, nodes: &[&str]| check_nodes(&parse(text).unwrap(), nodes);
    assert_eq!(check("partition:n1|n2+n3,kill:n3", &nodes), Ok(()));
    assert_eq!(check("kill:n1+n2+n3", &nodes), Ok(()));
    let message = check("partition:leadr", &nodes).unwrap_err().to_string();
    assert!(message.contains("did you mean \"leader\"?"), "{message}");
    assert!(message.contains("nodes are n1, n2, n3"), "{message}");
    assert!(matches!(
        check("kill:n1+n9", &nodes),
        Err(ParseError::UnknownNode { .. })
    ));
    assert!(matches!(
        check("partition:n1+n2+n3", &nodes),
        Err(ParseError::NoOtherSide { .. })
    ));
    assert!(matches!(
        check("partition:bridge", &nodes[..2]),
        Err(ParseError::TooFewNodes { least: 3, .. })
    ));
    assert!(matches!(
        check("partition", &nodes[..1]),
        Err(ParseError::TooFewNodes { least: 2, .. })
    ));
}
