//! The checkers `list-append`, `rw-register` and `weak-isolation`.

use serde_json::Value;

use super::{
    DEFAULT_MODEL, Options, Transactional,
    input::DataType,
    model::ConsistencyModel,
    models,
    weak::{self, WeakIsolation},
};
use crate::{
    descriptor::names,
    descriptor::{Alias, CheckerInfo, MakeResult, parse_options, unknown_model},
    selftest,
    verify::{self, Verifier},
};

pub(crate) const LIST_APPEND: CheckerInfo = CheckerInfo {
    name: "list-append",
    about: "transactions on lists satisfy a consistency model",
    aliases: || vec![Alias::Variant("append")],
    options: || {
        let mut names = names::options::<Options>();
        names.retain(|name| *name != "initial");
        names
    },
    models,
    make: make_lists,
    verifier: Verifier::All(verify::txn::lists),
    planted: || vec![selftest::txn::lists()],
};

pub(crate) const RW_REGISTER: CheckerInfo = CheckerInfo {
    name: "rw-register",
    about: "transactions on registers satisfy a consistency model",
    aliases: Vec::new,
    options: names::options::<Options>,
    models,
    make: make_registers,
    verifier: Verifier::All(verify::txn::registers),
    planted: || vec![selftest::txn::registers()],
};

pub(crate) const WEAK_ISOLATION: CheckerInfo = CheckerInfo {
    name: "weak-isolation",
    about: "sessions of transactions on registers have a commit order",
    aliases: Vec::new,
    options: names::options::<weak::Options>,
    models: weak::models,
    make: make_weak,
    verifier: Verifier::All(verify::txn::weak_isolation),
    // Covered by the planted bugs of `rw-register`.
    planted: Vec::new,
};

fn make_lists(name: &'static str, options: &Value) -> MakeResult {
    let options: Options = parse_options(options)?;
    if options.initial.is_some() {
        return Err("initial is an option of registers; lists start empty".to_owned());
    }
    make(name, DataType::Lists, options)
}

fn make_registers(name: &'static str, options: &Value) -> MakeResult {
    make(name, DataType::Registers, parse_options(options)?)
}

fn make(name: &'static str, shape: DataType, options: Options) -> MakeResult {
    let model = options.model.as_deref().unwrap_or(DEFAULT_MODEL);
    Ok(Box::new(Transactional {
        name,
        shape,
        model: ConsistencyModel::named(model).ok_or_else(|| unknown_model(model, &models()))?,
        explanation_for_realtime: options.explanation_for_realtime,
        initial: options.initial,
    }))
}

fn make_weak(_name: &'static str, options: &Value) -> MakeResult {
    let options: weak::Options = parse_options(options)?;
    match WeakIsolation::new(&options) {
        Some(checker) => Ok(Box::new(checker)),
        None => Err(unknown_model(
            &options.model.unwrap_or_default(),
            &weak::models(),
        )),
    }
}
