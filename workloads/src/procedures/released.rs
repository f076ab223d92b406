//! Keeps three released lists in step: the procedures, their names, and the kinds of their operations.

use std::sync::Once;

use harness_core::{membership::procedure::NAMES, operation};

use super::{PROCEDURES, ProcedureDescriptor, all};

/// Makes a procedure known to this process. The caller checks that its name is free.
pub fn register(procedure: &'static ProcedureDescriptor) {
    operation::ADDED.add(Box::leak(Box::new(procedure.kind())));
    NAMES.add(&procedure.name);
    PROCEDURES.add(procedure);
}

/// Adds the built-in procedures to the lists of the core, which knows the kinds of all but those about holdings.
pub fn register_built_in() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for procedure in all() {
            match procedure.needs_holdings() {
                true => register(procedure),
                false => NAMES.add(&procedure.name),
            }
        }
    });
}
