//! Tests of every fault's declaration, options and scripts.

use std::net::IpAddr;

use harness_core::{
    fault::{Intent, LedgerLine, LedgerStep, fold},
    internal::{Effect, Effects},
};

use crate::{
    fault::{
        Fault,
        options::FaultOptions,
        script::{self, ScriptEnv, ScriptObservation, Scripted},
    },
    faults,
};

fn script_env() -> ScriptEnv {
    ScriptEnv {
        peers: ["10.77.0.12", "fd00::3"]
            .map(|ip| ip.parse::<IpAddr>().unwrap())
            .to_vec(),
        process: Some(812),
        data_folder: Some("/srv/it's here".into()),
    }
}

fn options(fault: &Fault, given: &[&str]) -> FaultOptions {
    fault.parse_options(given).unwrap()
}

fn scripted() -> impl Iterator<Item = &'static Fault> {
    faults::FAULTS
        .all()
        .iter()
        .copied()
        .filter(|fault| fault.scripted().is_some())
}

fn scripts_of(fault: &Fault) -> &'static Scripted {
    fault.scripted().unwrap()
}

#[test]
fn every_fault_has_a_row_of_effects_that_agrees_with_its_declaration() {
    for fault in super::BUILT_IN {
        let effects = Effects::of(fault.name);
        assert!(!effects.has(Effect::Unknown), "add {fault} to Effects::of");
        assert_eq!(effects.keeps_node_down(), fault.keeps_node_down, "{fault}");
        let is_of_network = effects.has_any(&[Effect::CutsLinks, Effect::DegradesLinks]);
        assert_eq!(is_of_network, fault.needs.traffic, "{fault}");
        assert_eq!(
            effects.has(Effect::DeletesData),
            fault.changes_membership,
            "{fault}"
        );
        assert_eq!(
            effects.has(Effect::HoldsThread),
            fault.acts_on_thread(),
            "{fault}"
        );
    }
}

#[test]
fn every_fault_has_its_own_name_and_hatch_and_is_described() {
    for (at, fault) in faults::FAULTS.all().iter().enumerate() {
        assert!(
            ![fault.summary, fault.evidence, fault.heal].contains(&""),
            "{fault}"
        );
        assert!(
            fault.exclusive.is_none() || fault.scripted().is_some(),
            "{fault}"
        );
        for other in &faults::FAULTS.all()[..at] {
            assert_ne!(fault.name, other.name);
            assert!(
                fault.hatch.is_none() || fault.hatch != other.hatch,
                "{fault}"
            );
        }
    }
}

/// Ledgers without `keeps_node_down` contain only these kinds.
#[test]
fn ledgers_without_the_field_are_read_as_the_kind_says() {
    let released = "partition kill stop pause restart reboot wipe leader-transfer loss rate slow \
        duplicate reorder corrupt disk-full slow-io io-error lose-writes fds memory cpu bitflip \
        truncate remove clock";
    for name in released.split(' ') {
        let kind = faults::named(name).unwrap();
        let line = LedgerLine {
            fault: 1,
            time_ns: 0,
            wall_ns: 0,
            step: LedgerStep::Intend(Intent {
                kind: kind.to_string(),
                ..Intent::default()
            }),
        };
        assert_eq!(
            fold(&[line])[0].keeps_node_down,
            kind.keeps_node_down,
            "{kind}"
        );
    }
}

#[test]
fn every_default_is_a_value_and_every_option_is_read() {
    for fault in faults::FAULTS.all() {
        let usual = options(fault, &[]);
        for option in fault.options {
            let piece = format!("{}={}", option.name, option.default);
            let Some((other, ways)) = option.only_with else {
                assert_eq!(
                    options(fault, &[&piece]).values,
                    usual.values,
                    "{fault}/{piece}"
                );
                continue;
            };
            for way in ways {
                let how = format!("{other}={way}");
                let usual = options(fault, &[&how]);
                assert_eq!(
                    options(fault, &[&piece, &how]).values,
                    usual.values,
                    "{piece}/{how}"
                );
            }
        }
    }
}

#[test]
fn values_have_units_and_bounds() {
    for (fault, name, value, expected) in [
        (&faults::loss::FAULT, "share", "7%", Some(7)),
        (&faults::loss::FAULT, "share", "7", Some(7)),
        (&faults::loss::FAULT, "share", "101%", None),
        (&faults::loss::FAULT, "share", "-1%", None),
        (&faults::slow::FAULT, "delay", "2s", Some(2_000)),
        (&faults::slow::FAULT, "delay", "250ms", Some(250)),
        (&faults::slow::FAULT, "delay", "250", None),
        (&faults::slow::FAULT, "delay", "601s", None),
        (&faults::rate::FAULT, "bw", "64kbit", Some(64_000)),
        (&faults::rate::FAULT, "bw", "1mbit", Some(1_000_000)),
        (&faults::rate::FAULT, "bw", "1", None),
        (&faults::rate::FAULT, "bw", "200gbit", None),
        (&faults::disk_full::FAULT, "keep", "64KiB", Some(65_536)),
        (&faults::disk_full::FAULT, "keep", "12", Some(12)),
        (
            &faults::disk_full::FAULT,
            "keep",
            "99999999999999999999GiB",
            None,
        ),
        (&faults::fds::FAULT, "spare", "3", Some(3)),
        (&faults::fds::FAULT, "spare", "+3", None),
        (&faults::clock::FAULT, "by", "-250ms", Some(-250)),
        (&faults::clock::FAULT, "by", "+60s", Some(60_000)),
        (&faults::clock::FAULT, "by", "60s", None),
        (&faults::clock::FAULT, "how", "back", None),
        (&faults::bitflip::FAULT, "file", "a;rm -rf", None),
        (&faults::bitflip::FAULT, "file", "$(x)", None),
        (&faults::bitflip::FAULT, "file", "../x", None),
        (&faults::bitflip::FAULT, "kill", "maybe", None),
        (&faults::io_error::FAULT, "errno", "ENOSPC", Some(0)),
        (&faults::io_error::FAULT, "errno", "EPERM", None),
        (&faults::io_error::FAULT, "errno", "", None),
        (&faults::io_error::FAULT, "ops", "read+sync", Some(0)),
        (&faults::io_error::FAULT, "ops", "open", None),
        (&faults::io_error::FAULT, "ops", "read+", None),
        (&faults::io_error::FAULT, "ops", "read+all", None),
    ] {
        let piece = format!("{name}={value}");
        let read = fault.parse_options(&[&piece]).ok();
        let read = read.map(|given| given.number(name));
        assert_eq!(read, expected, "{fault}/{piece}");
    }
    assert_eq!(
        options(&faults::bitflip::FAULT, &["file=open-*"]).word("file"),
        "open-*"
    );
}

/// An option that has no effect in the chosen mode is refused, not ignored.
#[test]
fn clock_options_must_match_the_mode() {
    let read = |given: &[&str]| {
        faults::clock::FAULT
            .parse_options(given)
            .map_err(|error| error.to_string())
    };
    let strobe = read(&["how=strobe", "by=-2s", "period=500ms"]).unwrap();
    assert_eq!(
        (strobe.number("by"), strobe.number("period")),
        (-2_000, 500)
    );
    for (rate, ppm) in [("+5%", 50_000), ("-200ppm", -200), ("-50%", -500_000)] {
        let skew = read(&["how=skew", &format!("rate={rate}")]).unwrap();
        assert_eq!(skew.number("rate"), ppm);
    }
    for rate in ["5%", "+0%", "+51%", "+0.5%", "+5"] {
        let refused = read(&["how=skew", &format!("rate={rate}")]).unwrap_err();
        assert!(refused.contains("at most 50%"), "{refused}");
    }
    let refused = |given: &[&str]| read(given).unwrap_err();
    assert_eq!(
        refused(&["period=2s"]),
        "clock takes period only with how=strobe"
    );
    assert_eq!(
        refused(&["by=+1s", "how=skew"]),
        "clock takes by only with how=jump or how=strobe"
    );
}

/// Checks the syntax with `sh -n`, without running the scripts.
#[test]
fn every_script_has_valid_syntax() {
    let reads = |what: &str, text: &str| {
        let shell = std::process::Command::new("/bin/sh")
            .args(["-n", "-c", text])
            .output()
            .expect("a shell");
        let stderr = String::from_utf8_lossy(&shell.stderr).into_owned();
        assert!(
            shell.status.success() && stderr.is_empty(),
            "{what}: {stderr}\n{text}"
        );
    };
    reads("heal_leftovers", &script::heal_leftovers());
    reads("leftovers", &script::leftovers());
    let usual = |fault| (fault, &[][..]);
    let ways = [&["how=strobe"][..], &["how=skew"]].map(|way| (&faults::clock::FAULT, way));
    for (fault, given) in scripted().map(usual).chain(ways) {
        reads("check", &scripts_of(fault).check_script(&script_env()));
        for env in [script_env(), ScriptEnv::default()] {
            let all = scripts_of(fault).scripts(&options(fault, given), 7, &env);
            reads(fault.name, &all.inject);
            reads(fault.name, &all.observe);
            reads(fault.name, &all.heal);
            assert!(script::is_heal(&all.heal));
            let asked = options(fault, given);
            reads(fault.name, &scripts_of(fault).heal_in_run(&asked, 7));
            if let Some(look) = scripts_of(fault).recheck_script(&asked, 7) {
                reads(fault.name, &look);
            }
            assert!(all.inject.contains("/var/lib/harness/faults/7"));
        }
    }
}

/// The heal script is written to the ledger before the node is inspected.
#[test]
fn heals_do_not_depend_on_the_node() {
    for fault in scripted() {
        let heal = |env: &ScriptEnv| scripts_of(fault).scripts(&options(fault, &[]), 3, env).heal;
        assert_eq!(heal(&script_env()), heal(&ScriptEnv::default()), "{fault}");
    }
}

#[test]
fn only_other_nodes_are_named() {
    for fault in scripted().filter(|c| c.needs.traffic) {
        let inject = scripts_of(fault)
            .scripts(&options(fault, &[]), 3, &script_env())
            .inject;
        assert!(inject.contains("ip daddr 10.77.0.12 "), "{inject}");
        assert!(inject.contains("ip6 daddr fd00::3 "), "{inject}");
        let rules = inject.lines().filter(|line| line.contains("daddr"));
        let expected = match fault.name {
            // Both ways.
            "loss" => 4,
            "rate" => 2,
            // By the kernel, and by the relay, which knows IPv4 only.
            _ => 3,
        };
        assert_eq!(rules.count(), expected, "{inject}");
    }
}

#[test]
fn script_output_is_parsed() {
    assert_eq!(script::parse_lack(""), None);
    let lack = script::parse_lack("lacks no netem\nmend another kernel\n").unwrap();
    assert_eq!(
        (lack.reason.as_str(), lack.remedy.as_deref()),
        ("no netem", Some("another kernel"))
    );
    assert_eq!(script::parse_lack("lacks x").unwrap().remedy, None);
    assert_eq!(
        script::parse_observation("noise\nseen 7 of 9\n"),
        ScriptObservation::Observed("7 of 9".to_owned())
    );
    assert_eq!(
        script::parse_observation("unseen 0 of 9"),
        ScriptObservation::NotObserved("0 of 9".to_owned())
    );
    assert!(matches!(
        script::parse_observation("what"),
        ScriptObservation::NotObserved(_)
    ));
}
