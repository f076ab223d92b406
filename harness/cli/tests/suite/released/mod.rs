//! Compares this binary with the output of the releases 8534c11, ae00627, b4ee8eed, 0d743728, 000a484e and 9210a16b,
//! frozen in `tests/golden/released`. A difference is a defect unless `corrections.yaml` lists it.

mod answers;
mod commands;
mod exits;
pub mod frozen;
pub mod keys;
mod libraries;
mod plans;
mod records;
mod routes;
mod stored;
mod workflows;

#[test]
fn no_key_is_gone_and_none_has_another_type() {
    keys::assert_unchanged("keys", &std::collections::BTreeMap::new());
}
