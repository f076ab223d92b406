//! Where the changed lines are in the two builds of a comparison. It is worked out once, after the builds, so that
//! no run has to read a line table.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use harness_core::campaign::lines::SourceLine;
use harness_lab::probe::Site;
use serde::{Deserialize, Serialize};

/// Where the container of a build has the checkout.
pub const CHECKOUT_FOLDER: &str = "/src";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinePlan {
    /// The folders of the two builds.
    pub change_build: PathBuf,
    pub base_build: PathBuf,
    pub lines: Vec<PlannedLine>,
    /// One for each file that the change has added, altered or renamed.
    pub files: Vec<FileCorrespondence>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlannedLine {
    pub place: SourceLine,
    pub on_change: Vec<ProgramSites>,
    /// The sites of the corresponding line. Empty if there is none.
    pub on_base: Vec<ProgramSites>,
}

impl PlannedLine {
    pub fn new(
        place: SourceLine,
        on_change: Vec<ProgramSites>,
        on_base: Vec<ProgramSites>,
    ) -> Self {
        Self {
            place,
            on_change,
            on_base,
        }
    }
}

/// The instructions of a line in one program or library.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramSites {
    /// The path on the nodes.
    pub program: PathBuf,
    pub sites: Vec<Site>,
}

impl ProgramSites {
    pub fn new(program: &Path, sites: Vec<Site>) -> Self {
        Self {
            program: program.to_owned(),
            sites,
        }
    }
}

/// Where the base has the unchanged lines of a changed file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileCorrespondence {
    pub file: String,
    pub base_file: String,
    pub unchanged: Vec<UnchangedLines>,
}

/// Lines that have all moved by the same distance.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct UnchangedLines {
    first: u32,
    last: u32,
    first_on_base: u32,
}

impl FileCorrespondence {
    /// `pairs` are the numbers that unchanged lines have in the change and on the base, in ascending order.
    pub fn new(file: &str, base_file: &str, pairs: impl IntoIterator<Item = (u32, u32)>) -> Self {
        let mut unchanged: Vec<UnchangedLines> = Vec::new();
        for (line, on_base) in pairs {
            match unchanged.last_mut() {
                Some(run) if run.last + 1 == line && run.on_base(line) == on_base => {
                    run.last = line;
                }
                _ => unchanged.push(UnchangedLines {
                    first: line,
                    last: line,
                    first_on_base: on_base,
                }),
            }
        }
        Self {
            file: file.to_owned(),
            base_file: base_file.to_owned(),
            unchanged,
        }
    }

    /// `None` if the change has altered the line.
    pub fn on_base(&self, line: u32) -> Option<SourceLine> {
        let mut runs = self.unchanged.iter();
        let run = runs.find(|run| (run.first..=run.last).contains(&line))?;
        Some(SourceLine::new(&self.base_file, run.on_base(line)))
    }
}

impl UnchangedLines {
    fn on_base(&self, line: u32) -> u32 {
        self.first_on_base.saturating_add(line - self.first)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparedSide {
    Change,
    Base,
}

/// The plan, as one run of the comparison uses it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SideOfLines {
    pub plan: Arc<LinePlan>,
    pub side: ComparedSide,
}

impl LinePlan {
    /// The side of a run that installs these builds. `None` if it has neither of the two.
    pub fn for_builds(self, builds: &[PathBuf]) -> Option<SideOfLines> {
        let side = if builds.contains(&self.change_build) {
            ComparedSide::Change
        } else if builds.contains(&self.base_build) {
            ComparedSide::Base
        } else {
            return None;
        };
        let plan = Arc::new(self);
        Some(SideOfLines { plan, side })
    }
}

impl SideOfLines {
    /// The sites of a changed line on this side. If several programs have the line, the system's is preferred.
    pub(super) fn sites(&self, place: &SourceLine, program: &Path) -> Option<&ProgramSites> {
        let file = &self.changed_file(place)?.file;
        let mut lines = self.plan.lines.iter();
        let line = lines.find(|line| line.place.line == place.line && line.place.file == *file)?;
        let programs = match self.side {
            ComparedSide::Change => &line.on_change,
            ComparedSide::Base => &line.on_base,
        };
        let is_own = |sites: &&ProgramSites| sites.program.file_name() == program.file_name();
        programs.iter().find(is_own).or(programs.first())
    }

    /// The line of this side that a trigger means, if the plan has no sites for it.
    pub(super) fn own_line(&self, place: &SourceLine) -> Option<SourceLine> {
        match (self.side, self.changed_file(place)) {
            (ComparedSide::Base, Some(file)) => file.on_base(place.line),
            _ => Some(place.clone()),
        }
    }

    fn changed_file(&self, place: &SourceLine) -> Option<&FileCorrespondence> {
        let files = || self.plan.files.iter();
        let exact = files().find(|changed| changed.file == place.file);
        exact.or_else(|| files().find(|changed| place.may_be_in(&changed.file)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines 3 and 4 of `src/new.c` are changed, and only line 3 has a counterpart.
    fn side(build: &str) -> Option<SideOfLines> {
        let sites = |offset| {
            let site = Site { offset, entry: 0 };
            vec![ProgramSites::new(Path::new("/lib/db.so"), vec![site])]
        };
        let place = |line| SourceLine::new("src/new.c", line);
        let unchanged = [(1, 1), (2, 2), (5, 9), (6, 10)];
        let plan = LinePlan {
            change_build: "/change".into(),
            base_build: "/base".into(),
            lines: vec![
                PlannedLine::new(place(3), sites(30), sites(31)),
                PlannedLine::new(place(4), sites(40), Vec::new()),
            ],
            files: vec![FileCorrespondence::new("src/new.c", "old.c", unchanged)],
        };
        plan.for_builds(&[build.into()])
    }

    #[test]
    fn a_trigger_moves_to_the_corresponding_line_of_the_base_or_is_refused() {
        let (change, base) = (side("/change").unwrap(), side("/base").unwrap());
        let place = |line| SourceLine::new("new.c", line);
        let offset = |side: &SideOfLines, line| {
            let sites = side.sites(&place(line), Path::new("db"));
            sites.map(|sites| sites.sites[0].offset)
        };
        assert_eq!([offset(&change, 3), offset(&base, 3)], [Some(30), Some(31)]);
        assert_eq!([offset(&change, 4), offset(&base, 4)], [Some(40), None]);
        assert_eq!(base.own_line(&place(4)), None);
        assert_eq!(base.own_line(&place(6)), Some(SourceLine::new("old.c", 10)));
        assert_eq!(change.own_line(&place(6)), Some(place(6)));
        let untouched = SourceLine::new("other.c", 4);
        assert_eq!(base.own_line(&untouched), Some(untouched));
        assert!(side("/another").is_none());
    }
}
