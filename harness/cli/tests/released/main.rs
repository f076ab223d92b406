//! Compares this binary with the output of release 8534c11, frozen in `results/golden/released`. A difference
//! is a defect unless `corrections.yaml` lists it.

mod commands;
mod exits;
mod frozen;
mod keys;
mod plans;
mod stored;

#[test]
fn no_key_is_gone_and_none_has_another_type() {
    keys::assert_unchanged("keys", &std::collections::BTreeMap::new());
}
