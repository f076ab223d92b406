//! The checkouts of a campaign: they are built before its first run, and its plan names only their builds.

use harness_config::options::unquoted;
use harness_core::campaign::{CampaignPlan, Configuration};

use super::plan;
use crate::{
    builds::BuildPaths,
    checkout::{Checkout, CheckoutBuilder},
    failure::{ClassifiedFailure, Failure},
    image,
    paired::Side,
    request::OptionMap,
};

/// Builds the checkouts that a campaign's configurations name, and pins their images. The process may start again as root.
pub fn build_all(plan: &mut CampaignPlan) -> Result<(), Failure> {
    let mut builder = CheckoutBuilder::default();
    for configuration in &mut plan.configurations {
        // The seed has no effect on a build.
        let given = plan::request(configuration, 0, plan.lab.as_deref());
        if let Some(checkout) = Checkout::resolve(&given)? {
            let built = builder
                .build(&checkout)
                .map_err(ClassifiedFailure::into_failure)?;
            apply_changes(configuration, &given.options, &built.request.options);
        } else {
            let pinned = image::pinned(given.clone())?;
            apply_changes(configuration, &given.options, &pinned.options);
        }
    }
    Ok(())
}

/// Changes the configuration as building changed its request. The other options stay as the campaign's file has them.
fn apply_changes(configuration: &mut Configuration, given: &OptionMap, built: &OptionMap) {
    let is_unchanged = |name: &String| built.get(name) == given.get(name);
    configuration.options.retain(|name, _| is_unchanged(name));
    configuration.files.retain(|name, _| is_unchanged(name));
    for (name, value) in built {
        if !is_unchanged(name) {
            configuration.options.insert(name.clone(), unquoted(value));
        }
    }
}

/// Refuses to continue a comparison whose builds are no longer in the cache.
pub fn require_builds(plan: &CampaignPlan) -> Result<(), Failure> {
    let exploration = plan.exploration.as_ref();
    let Some(base) = exploration.and_then(|exploration| exploration.base.as_ref()) else {
        return Ok(());
    };
    let mut sides = vec![(Side::Base, BuildPaths::of_base(base))];
    for configuration in &plan.configurations {
        if let Some(builds) = configuration.options.get(BuildPaths::OPTION) {
            sides.push((Side::Change, BuildPaths::parse(builds)));
        }
    }
    for (side, builds) in sides {
        if let Some(gone) = builds.of_checkouts().find(|build| !build.is_dir()) {
            return Err(Failure::usage(format!(
                "resume: the build of {} is no longer in {}; explore again without --resume, with {}",
                side.name_of_files(),
                gone.display(),
                base.flags
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use harness_core::campaign::{comparison::Base, exploration::Exploration};

    use super::*;

    #[test]
    fn a_comparison_is_not_resumed_without_the_build_of_its_base() {
        let images = tempfile::tempdir().unwrap();
        let build = images.path().join(".builds/done/0f/db-1");
        let (with_file, flags) = (build.display().to_string(), "--source . --base 1");
        let base = Base::new("1".into(), "2".into(), with_file, flags.into());
        let plan = CampaignPlan {
            exploration: Some(Exploration {
                base: Some(base),
                ..Exploration::default()
            }),
            ..CampaignPlan::default()
        };
        assert!(require_builds(&plan).unwrap_err().message.ends_with(flags));
        std::fs::create_dir_all(build).unwrap();
        require_builds(&plan).unwrap();
    }
}
