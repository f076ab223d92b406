//! The released functions for `--source`. Each resolves the request's checkout anew; [`checkout`](crate::checkout)
//! does that once, and passes the checkout on as a value.

use harness_core::campaign::comparison::Base;

pub use crate::campaign::builds::{build_all, require_builds};
use crate::{
    checkout::{BUILD_SUBJECT, BaseCommit, Checkout, CheckoutBuilder},
    failure::{ClassifiedFailure, Failure},
    request::RunRequest,
};

/// Whether a function of this module failed because the checkout does not compile.
pub fn is_failed_build(failure: &Failure) -> bool {
    failure
        .option()
        .is_some_and(|(subject, _)| subject == BUILD_SUBJECT)
}

/// The request with the suite and the version of the system that its checkout needs. Changes nothing, and needs no root.
pub fn fitted(request: &RunRequest) -> Result<RunRequest, Failure> {
    let checkout = Checkout::resolve(request)?;
    Ok(checkout.as_ref().map_or(request, Checkout::request).clone())
}

/// The request with the build of its checkout, if it has one. The process may start again as root.
pub fn build(request: &RunRequest) -> Result<RunRequest, Failure> {
    Ok(build_with_base(request, None)?.0)
}

/// Refuses a `--base` that [`build_with_base`] would refuse.
pub fn check_base(request: &RunRequest, reference: Option<&str>) -> Result<(), Failure> {
    BaseCommit::find(Checkout::resolve(request)?.as_ref(), reference).map(drop)
}

/// As [`build`], and also builds the base in the same way.
pub fn build_with_base(
    request: &RunRequest,
    reference: Option<&str>,
) -> Result<(RunRequest, Option<Base>), Failure> {
    let checkout = Checkout::resolve(request)?;
    let base = BaseCommit::find(checkout.as_ref(), reference)?;
    let Some(checkout) = checkout else {
        return Ok((request.clone(), None));
    };
    let built = CheckoutBuilder::default()
        .build_with_base(&checkout, base.as_ref())
        .map_err(ClassifiedFailure::into_failure)?;
    Ok((built.request, built.base))
}
