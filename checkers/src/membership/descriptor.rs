//! `membership` judges all invariants in one result; each invariant is also a checker under its own name.

use super::{INVARIANTS, Invariant, InvariantChecker, MembershipChecker, NAME};
use crate::{
    descriptor::{Alias, CheckerInfo},
    selftest,
    verify::{self, Verifier},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "the sources of membership agree with each other and with joins and removes",
    aliases: || {
        INVARIANTS
            .iter()
            .map(|one| Alias::Variant(one.name))
            .collect()
    },
    options: Vec::new,
    models: Vec::new,
    make: |name, _| match Invariant::named(name) {
        Some(invariant) => Ok(Box::new(InvariantChecker(invariant))),
        None => Ok(Box::new(MembershipChecker)),
    },
    verifier: Verifier::All(|_, input, result| verify::membership::witnesses(input, result)),
    planted: || vec![selftest::membership::family()],
};
