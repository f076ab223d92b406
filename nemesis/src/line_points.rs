//! Crash points at lines of the source: the trigger `line=FILE:NUMBER`.
//!
//! In a comparison, a trigger always has the number that its line has in the change. A run on the base moves it to
//! the corresponding line there. If there is none, the fault is refused, so that the run cannot count as a pass.
//!
//! The sites of a changed line come from the [`LinePlan`]. Any other line is looked up in the node's programs.

mod plan;

use std::{
    collections::HashMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use harness_core::campaign::lines::SourceLine;
use harness_lab::{
    Exec, Node, TransportError,
    image::source::MANIFEST,
    probe::{Fire, Keep, Probe, ProbeOrder},
};
use thiserror::Error;
use tokio::sync::Mutex;

pub use self::plan::{
    CHECKOUT_FOLDER, ComparedSide, FileCorrespondence, LinePlan, PlannedLine, ProgramSites,
    SideOfLines, UnchangedLines,
};
use crate::{
    points::{self, ArmedPoint, Functions, PointError},
    symbols::{
        SymbolError,
        lines::{CompiledProgram, LineFormat, LineTable},
    },
};

/// Prints the real paths of the files that may have a line: the program `$1`, the binaries in the manifest `$2`, and
/// the libraries of the program.
const CANDIDATES: &str = r#"program=$(command -v -- "$1" || printf %s "$1")
{
  printf '%s\n' "$program"
  sed -n 's/^binary [0-9a-f]* //p' "$2"
  ldd "$program" | sed -n 's/.* => \(.*\) (0x.*/\1/p'
} 2>/dev/null | while IFS= read -r path; do realpath -e -- "$path"; done"#;
/// The lines with code that an error suggests on each side of a line without any.
const SUGGESTED_LINES: usize = 2;

/// Why a line cannot be probed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LineProblem {
    #[error(
        "no program of the system has lines of that file (remedy: name it by its path in the checkout; C must be built with -g and not be stripped)"
    )]
    NoFile,
    #[error("several files have that name: {} (remedy: name more of its path)", .0.join(", "))]
    SeveralFiles(Vec<String>),
    #[error("the build has no code for it (remedy: a line that has, such as {})", .0.join(", "))]
    NoCode(Vec<String>),
    #[error("the kernel cannot probe its instructions (remedy: a line beside it)")]
    Unsupported,
    #[error(
        "no line of the base corresponds to it, so the two sides cannot get the same fault (remedy: the first changed line of its block, or an unchanged line)"
    )]
    NoCounterpart,
    #[error("only a run can wait for a line (remedy: a function)")]
    OutsideRun,
}

/// Adds lines to the crash points that `functions` can arm.
pub struct LinePoints {
    functions: Arc<dyn Functions>,
    side: Option<SideOfLines>,
    /// The lines that were looked up, by the system's program.
    found: Arc<Mutex<HashMap<(PathBuf, SourceLine), ProgramSites>>>,
    /// See [`Functions::in_server`].
    pid_file: Option<PathBuf>,
}

impl LinePoints {
    /// `side` is set in a run of a comparison.
    pub fn new(functions: Arc<dyn Functions>, side: Option<SideOfLines>) -> Self {
        Self {
            functions,
            side,
            found: Arc::default(),
            pid_file: None,
        }
    }

    async fn sites(
        &self,
        node: &Node,
        program: &Path,
        place: &SourceLine,
    ) -> Result<ProgramSites, PointError> {
        let Some(side) = &self.side else {
            return self.look_up_once(node, program, place).await;
        };
        if let Some(planned) = side.sites(place, program) {
            return Ok(planned.clone());
        }
        let own = side.own_line(place);
        let own = own.ok_or_else(|| refusal(place, LineProblem::NoCounterpart))?;
        self.look_up_once(node, program, &own).await
    }

    async fn look_up_once(
        &self,
        node: &Node,
        program: &Path,
        place: &SourceLine,
    ) -> Result<ProgramSites, PointError> {
        let mut found = self.found.lock().await;
        let key = (program.to_owned(), place.clone());
        if let Some(sites) = found.get(&key) {
            return Ok(sites.clone());
        }
        let sites = look_up(node, program, place).await?;
        found.insert(key, sites.clone());
        Ok(sites)
    }
}

#[async_trait]
impl Functions for LinePoints {
    async fn arm(
        &self,
        node: &Node,
        program: &Path,
        function: &str,
        fire: Fire,
        keep: Option<Keep>,
    ) -> Result<ArmedPoint, PointError> {
        let armed = self.functions.arm(node, program, function, fire, keep);
        armed.await
    }

    async fn arm_line(
        &self,
        node: &Node,
        program: &Path,
        place: &SourceLine,
        fire: Fire,
        keep: Option<Keep>,
    ) -> Result<Probe, PointError> {
        let order = |found: ProgramSites| ProbeOrder {
            path: found.program,
            // Only a probe of one site can outlive its connection.
            keep: keep.clone().filter(|_| found.sites.len() == 1),
            sites: found.sites,
            report_hits: 0,
            fire: Some(fire),
        };
        let arm = |found| points::arm(node, order(found), self.pid_file.as_deref());
        match arm(self.sites(node, program, place).await?).await {
            Err(PointError::Transport(TransportError::Refused { source, .. }))
                if source.kind() == io::ErrorKind::StaleNetworkFileHandle
                    && self.side.is_none() =>
            {
                // This node has another version of the program than the one in which the line was looked up.
                arm(look_up(node, program, place).await?).await
            }
            armed => armed,
        }
    }

    async fn symbols(&self, node: &Node, program: &Path) -> Option<Arc<crate::symbols::Symbols>> {
        self.functions.symbols(node, program).await
    }

    fn in_server(&self, pid_file: &Path) -> Option<Arc<dyn Functions>> {
        Some(Arc::new(Self {
            functions: self.functions.in_server(pid_file)?,
            side: self.side.clone(),
            found: Arc::clone(&self.found),
            pid_file: Some(pid_file.to_owned()),
        }))
    }
}

pub(crate) fn refusal(place: &SourceLine, problem: LineProblem) -> PointError {
    PointError::Line {
        place: place.clone(),
        problem,
    }
}

/// Finds the line in the first of the node's programs that has its file.
async fn look_up(
    node: &Node,
    program: &Path,
    place: &SourceLine,
) -> Result<ProgramSites, PointError> {
    let mut exec = Exec::shell(CANDIDATES);
    let program = program.to_string_lossy().into_owned();
    exec.argv
        .extend(["harness".into(), program, format!("/{MANIFEST}")]);
    let output = node.transport.exec(exec).await?;
    for path in output.stdout_text().lines() {
        let table = read_table(node, path, place).await?;
        if !table.is_empty() {
            return sites_in(&table, path, place).map_err(|problem| refusal(place, problem));
        }
    }
    Err(refusal(place, LineProblem::NoFile))
}

/// The lines of the files that `place` can mean, in one program of the node.
async fn read_table(node: &Node, path: &str, place: &SourceLine) -> Result<LineTable, PointError> {
    let bytes = points::download(node, Path::new(path)).await?;
    // The system's program may be a script that starts the real one.
    let Ok(debug_path) = CompiledProgram::parse(&bytes).map(|program| program.debug_file_path())
    else {
        return Ok(LineTable::new());
    };
    let format = LineFormat::of_file(&place.file);
    let debug_file = match debug_path.filter(|_| format == LineFormat::Dwarf) {
        Some(debug_path) => points::download(node, Path::new(&debug_path)).await.ok(),
        None => None,
    };
    let place = place.clone();
    let work = tokio::task::spawn_blocking(move || {
        let is_wanted = &mut |file: &str| place.may_be_in(file);
        CompiledProgram::parse(&bytes)?.lines(format, debug_file.as_deref(), is_wanted)
    });
    let table = work.await.unwrap_or_else(|error| {
        let detail = format!("the parser aborted ({error})");
        Err(SymbolError::LineTable { detail })
    });
    table.map_err(|source| PointError::Symbol {
        node: node.name.to_string(),
        program: path.to_owned(),
        source,
    })
}

fn sites_in(
    table: &LineTable,
    program: &str,
    place: &SourceLine,
) -> Result<ProgramSites, LineProblem> {
    // The checkout's own file comes before those of the same name in its dependencies.
    let in_checkout = table.get(&format!("{CHECKOUT_FOLDER}/{}", place.file));
    let only = table.values().next().filter(|_| table.len() == 1);
    let lines = in_checkout.or(only);
    let lines = lines.ok_or_else(|| LineProblem::SeveralFiles(table.keys().cloned().collect()))?;
    let Some(code) = lines.get(&place.line) else {
        let before = lines.range(..place.line).rev().take(SUGGESTED_LINES);
        let after = lines.range(place.line..).take(SUGGESTED_LINES);
        let mut near = Vec::from_iter(before.chain(after).map(|(line, _)| *line));
        near.sort_unstable();
        let near = near.iter().map(u32::to_string);
        return Err(LineProblem::NoCode(near.collect()));
    };
    if code.sites.is_empty() {
        return Err(LineProblem::Unsupported);
    }
    Ok(ProgramSites::new(Path::new(program), code.sites.clone()))
}

#[cfg(test)]
mod tests {
    use harness_lab::probe::Site;

    use super::*;
    use crate::symbols::lines::LineCode;

    fn table(files: &[&str]) -> LineTable {
        let of_file = |(offset, file): (u64, &&str)| {
            let code = LineCode {
                sites: vec![Site { offset, entry: 0 }],
                ..LineCode::default()
            };
            let lines = [(3, code.clone()), (5, LineCode::default()), (9, code)];
            ((*file).to_owned(), lines.into())
        };
        (0..).zip(files).map(of_file).collect()
    }

    #[test]
    fn a_line_is_found_in_the_checkout_or_refused_with_a_remedy() {
        let find = |files: &[&str], line| {
            let found = sites_in(&table(files), "/bin/db", &SourceLine::new("a.go", line));
            found
                .map(|found| found.sites[0].offset)
                .map_err(|problem| problem.to_string())
        };
        assert_eq!(find(&["/modules/x/a.go", "/src/a.go"], 3), Ok(1));
        assert_eq!(find(&["/modules/x/a.go"], 9), Ok(0));
        for (files, line, fragment) in [
            (&["/x/a.go", "/y/a.go"][..], 3, "/x/a.go, /y/a.go"),
            (&["/x/a.go"], 4, "such as 3, 5, 9"),
            (&["/x/a.go"], 5, "cannot probe"),
        ] {
            let refusal = find(files, line).unwrap_err();
            assert!(refusal.contains(fragment), "{refusal}");
        }
    }
}
