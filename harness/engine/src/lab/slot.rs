//! The lab of a process that runs in a slot of a pool: each slot has a number, and a network that follows from it.

use std::{fs::File, net::Ipv4Addr, time::Duration};

use harness_lab::{provider::LabSpec, state::StateFolder, subnet::Subnet};
use rustix::fs::{FlockOperation, flock};

use crate::failure::Failure;

/// Set for every child of a pool: the slot's number, or `none` if the slot has no lab of its own.
pub const SLOT_VARIABLE: &str = "HARNESS_SLOT";
/// With [`SUBNETS_SKIPPED`], this keeps the subnets of the default lab's slots within one /16.
pub(crate) const MAX_NUMBER: u32 = 150;
/// Subnets between the lab's own and that of slot 1, left free for labs that users number by hand.
const SUBNETS_SKIPPED: u32 = 100;
/// How often a slot asks whether it is its turn to bring its lab up.
const TURN_POLL: Duration = Duration::from_millis(10);

/// The number of the slot whose lab this process uses.
pub fn current() -> Option<u32> {
    let number = std::env::var(SLOT_VARIABLE).ok()?.parse().ok();
    number.filter(|number| (1..=MAX_NUMBER).contains(number))
}

/// The lab on the network of this process's slot; unchanged outside a pool.
pub fn relocated(spec: &LabSpec) -> Result<LabSpec, Failure> {
    let mut spec = spec.clone();
    let (Some(number), Some((name, subnet))) = (current(), spec.own_network_mut()) else {
        return Ok(spec);
    };
    // Controllers that share an LXD server keep apart by the names in their lab.yaml.
    let mix = |hash: u16, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.into());
    *name = format!("{}{:04x}", name_prefix(number), name.bytes().fold(0, mix));
    *subnet = subnet_of(number, *subnet).ok_or_else(|| {
        Failure::usage(format!(
            "subnet: there are too few private subnets after {subnet} for labs side by side; set one such as 10.90.0.0/24 in lab.yaml"
        ))
    })?;
    Ok(spec)
}

/// Lets the slots of a state folder bring their labs up one after the other, if the provider needs that.
pub async fn turn_to_come_up(spec: &LabSpec, state: &StateFolder) -> Option<File> {
    current().filter(|_| spec.traits().comes_up_in_turn)?;
    let pool = File::open(state.root().parent()?).ok()?;
    while flock(&pool, FlockOperation::NonBlockingLockExclusive)
        == Err(rustix::io::Errno::WOULDBLOCK)
    {
        tokio::time::sleep(TURN_POLL).await;
    }
    Some(pool)
}

/// How the name of a slot's network begins.
pub(crate) fn name_prefix(number: u32) -> String {
    format!("hp{number}x")
}

fn subnet_of(number: u32, base: Subnet) -> Option<Subnet> {
    let bits = base.prefix_bits();
    let offset = (SUBNETS_SKIPPED + number) << (32 - bits);
    let network = Ipv4Addr::from_bits(base.controller().to_bits() - 1 + offset);
    format!("{network}/{bits}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subnets_follow_that_of_the_lab_and_stay_private() {
        for (base, number, expected) in [
            ("10.83.0.0/24", 1, Some("10.83.101.0/24")),
            ("10.83.0.0/24", MAX_NUMBER, Some("10.83.250.0/24")),
            ("172.16.0.0/27", 2, Some("172.16.12.192/27")),
            ("192.168.200.0/24", 1, None),
        ] {
            let subnet = subnet_of(number, base.parse().unwrap());
            assert_eq!(subnet.map(String::from).as_deref(), expected);
        }
    }
}
