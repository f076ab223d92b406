//! Decides for the hunks of one file of C or Go which lines stand for them, and which lines of the base correspond.
//!
//! A fault at a line is fair only if the base gets it at the same point of its own code. A fault at a nearby point
//! could miss an old defect on the base, and the change would be blamed. So a line has no counterpart in case of doubt.

use std::collections::BTreeMap;

use super::{
    diff::{ChangedFile, Hunk, LineDiff},
    syntax::SourceText,
    tables::BuiltLine,
};

/// A longer statement is a table of data, whose later lines count as lines without code.
const MAX_STATEMENT_LINES: usize = 100;

/// A changed file of C or Go. Its hunks are of the lines that have more than comments.
pub(super) struct SourceDiff {
    pub change: SourceText,
    pub base: SourceText,
    pub diff: LineDiff,
}

impl SourceDiff {
    pub fn new(file: &ChangedFile) -> Self {
        let is_go = file.name.ends_with(".go");
        let [base, change] = [&file.base_text, &file.text].map(|text| SourceText::new(text, is_go));
        let [old, new] =
            [&base, &change].map(|text| Vec::from_iter(text.lines.iter().map(|line| &line.text)));
        let diff = LineDiff::new(&old, &new);
        Self { change, base, diff }
    }

    /// The numbers that each unchanged line has in the change and on the base.
    pub fn unchanged_numbers(&self) -> impl Iterator<Item = (u32, u32)> {
        let pairs = self.diff.unchanged.iter();
        pairs.map(|(own, old)| (self.change.lines[*own].number, self.base.lines[*old].number))
    }
}

/// The text of a file with the code that one build has for it. Lines are named by their index in the text.
#[derive(Clone, Copy)]
pub(super) struct BuiltText<'a> {
    pub text: &'a SourceText,
    /// `None` if the build has nothing of the file.
    pub code: Option<&'a BTreeMap<u32, BuiltLine>>,
}

impl<'a> BuiltText<'a> {
    pub fn code_of(&self, index: usize) -> Option<&'a BuiltLine> {
        self.code?.get(&self.text.lines.get(index)?.number)
    }

    /// The code of a closing bracket may be that of any path through its function.
    fn is_statement(&self, index: usize) -> bool {
        self.code_of(index).is_some() && !self.text.lines[index].is_layout()
    }

    /// The code of a line, or else that of the statement which the line continues.
    pub fn code_of_statement(&self, index: usize) -> Option<&'a BuiltLine> {
        for earlier in (self.text.lines[index].top..=index)
            .rev()
            .take(MAX_STATEMENT_LINES)
        {
            if let Some(code) = self.code_of(earlier) {
                return Some(code);
            }
            if !self.text.lines[earlier].is_continuation {
                break;
            }
        }
        None
    }

    /// For a line whose own code is doubtful, the code of a line that runs exactly when it does.
    pub fn code_in_place_of(&self, index: usize) -> Option<&'a BuiltLine> {
        let lines = &self.text.lines;
        let line = &lines[index];
        self.code_of(index)
            .filter(|code| code.is_doubtful && line.depth > 0)?;
        let sound = |other| self.code_of(other).filter(|code| !code.is_doubtful);
        if line.is_continuation {
            let earlier = (line.top..index).rev().take(MAX_STATEMENT_LINES);
            let mut of_statement = earlier.take_while(|other| lines[other + 1].is_continuation);
            return of_statement.find_map(sound);
        }
        let later = (index + 1..lines.len()).take(MAX_STATEMENT_LINES);
        let later = later.take_while(|other| self.leads_only_to_next(other - 1));
        let earlier = (line.top..index).rev().take(MAX_STATEMENT_LINES);
        let earlier = earlier.take_while(|other| self.leads_only_to_next(*other));
        later.chain(earlier).find_map(sound)
    }

    /// Whether the program always goes on from this line to the next, and comes there in no other way.
    fn leads_only_to_next(&self, index: usize) -> bool {
        let [line, next, ..] = &self.text.lines[index..] else {
            return false;
        };
        let is_in_one_block = [line.lowest_depth, next.depth, next.lowest_depth] == [line.depth; 3];
        let is_whole = !(line.is_continuation || next.is_continuation || line.text.ends_with('}'));
        is_in_one_block && is_whole && !(line.is_jump() || line.is_label() || next.is_label())
    }

    /// The lines from `next` to the end of its function. Empty if `next` is not inside one.
    fn rest_of_function(&self, next: usize) -> impl Iterator<Item = usize> + use<'a> {
        let lines = &self.text.lines;
        (next..lines.len()).take_while(move |index| lines[*index].depth > 0)
    }

    /// The line that runs when lines would have run that were deleted just before the line `next`.
    ///
    /// That is the next line with code in the function. But if the deleted lines ended a block, the next line runs
    /// also when the block does not, so the block's last line is taken.
    pub fn beside_deletion(&self, next: usize) -> Option<usize> {
        let lines = &self.text.lines;
        let at = lines.get(next).filter(|line| line.depth > 0)?;
        let is_in_block =
            |index: &usize| lines[*index].lowest_depth >= at.depth && !lines[*index].is_label();
        let is_statement = |index: &usize| self.is_statement(*index);
        let later_in_block = self.rest_of_function(next).take_while(is_in_block);
        let earlier_in_block = (at.top..next).rev().take_while(is_in_block);
        // Only a jump to a label could reach lines that followed a `return`.
        let earlier_in_block = earlier_in_block
            .filter(|index| lines[*index].depth == at.depth)
            .take_while(|index| !lines[*index].is_jump());
        let mut in_block = later_in_block.chain(earlier_in_block).filter(is_statement);
        let mut in_function = self.rest_of_function(next).chain((at.top..next).rev());
        let has_code = |index: &usize| self.code_of(*index).is_some() && !lines[*index].is_label();
        in_block.next().or_else(|| in_function.find(has_code))
    }
}

/// A changed file with the code of both builds.
#[derive(Clone, Copy)]
pub(super) struct BuiltDiff<'a> {
    pub diff: &'a LineDiff,
    pub change: BuiltText<'a>,
    pub base: BuiltText<'a>,
}

impl BuiltDiff<'_> {
    /// The line that stands for a hunk which has removed lines from a function, and has put no code in their place.
    pub fn beside_deletion(&self, hunk: &Hunk) -> Option<usize> {
        // The line after it is outside of all functions if the hunk has removed whole ones.
        self.change.beside_deletion(hunk.change.start)
    }

    /// The lines of the base that are the same points of the program as the hunk's lines with code, by their place.
    pub fn counterparts(&self, hunk: &Hunk) -> BTreeMap<usize, usize> {
        let own = hunk.change.clone();
        let own = Vec::from_iter(own.filter(|line| self.change.is_statement(*line)));
        let old = hunk.base.clone();
        let old = Vec::from_iter(old.filter(|line| self.base.is_statement(*line)));
        if own.len() == old.len() {
            return own.into_iter().zip(old).collect();
        }
        // After these lines, the hunk begins a new function.
        let in_function = self.change.rest_of_function(hunk.change.start);
        let end = in_function.take(hunk.change.len()).last();
        let own = own.into_iter().filter(|line| Some(*line) <= end);
        if old.is_empty() {
            // The base has only one point here: that before its next line.
            let mut later = self.base.rest_of_function(hunk.base.start);
            let next = later.find(|line| self.base.code_of(*line).is_some());
            return own.filter_map(|line| Some((line, next?))).collect();
        }
        own.zip(old).take(1).collect()
    }

    /// The only deleted line with code that has the text of this line, in a function that begins in the same way.
    pub fn moved_from(&self, index: usize) -> Option<usize> {
        let (lines, old_lines) = (&self.change.text.lines, &self.base.text.lines);
        let old_top = self.diff.on_base(lines[index].top)?;
        let deleted = self.diff.hunks.iter().flat_map(|hunk| hunk.base.clone());
        let mut same = deleted.filter(|old| {
            old_lines[*old].top == old_top
                && old_lines[*old].text == lines[index].text
                && self.base.is_statement(*old)
        });
        same.next().filter(|_| same.next().is_none())
    }
}
