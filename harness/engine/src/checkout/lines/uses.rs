//! Finds the lines that use a changed macro, constant or variable. Its definition has no code, but they have.

use std::{collections::BTreeMap, path::Path};

use super::{
    FileClass,
    diff::SourceTree,
    hunks::BuiltText,
    syntax::{SourceText, is_in_word},
    tables::{BuildTables, BuiltLine},
};

/// The uses of one name that get probes. If a name has more, the first ones will hardly all be left out by a run.
const MAX_USES: usize = 64;
/// Each name is searched in all files. Further definitions count as lines without code.
const MAX_NAMES: usize = 100;

/// A name that a changed line defines.
pub(super) struct Definition<'a> {
    pub name: &'a str,
    pub file: &'a str,
    /// Set for Go.
    pub package: Option<&'a str>,
}

impl Definition<'_> {
    /// Whether a line of this file uses the name, as far as its text shows.
    fn is_used_in(&self, file: &str, line: &str) -> bool {
        let is_same_folder = Path::new(file).parent() == Path::new(self.file).parent();
        line.match_indices(self.name).any(|(at, name)| {
            let (before, after) = (&line[..at], &line[at + name.len()..]);
            if before.ends_with(is_in_word) || after.starts_with(is_in_word) {
                return false;
            }
            let is_in_string = before.matches('"').count() % 2 == 1;
            let qualifier = before.strip_suffix('.').or(before.strip_suffix("->"));
            let is_visible = match (self.package, qualifier) {
                // A package is often imported under a longer name that ends in its own.
                (Some(package), Some(qualifier)) => qualifier.to_lowercase().ends_with(package),
                (Some(_), None) => is_same_folder,
                (None, Some(_)) => false,
                (None, None) => file == self.file || FileClass::is_header(self.file),
            };
            is_visible && !is_in_string
        })
    }
}

/// The files of C and Go that mention a changed name.
pub(super) struct UsingFiles {
    searched: Vec<String>,
    files: BTreeMap<String, SourceText>,
}

impl UsingFiles {
    pub fn read(tree: SourceTree<'_>, names: &[&str]) -> Self {
        let names = &names[..names.len().min(MAX_NAMES)];
        let mut files = BTreeMap::new();
        for path in tree.digests.keys().filter(|_| !names.is_empty()) {
            let file = path.to_string_lossy();
            if FileClass::of(&file) != FileClass::Source {
                continue;
            }
            let text = tree.text(path);
            if names.iter().any(|name| text.contains(name)) {
                let text = SourceText::new(&text, file.ends_with(".go"));
                files.insert(file.into_owned(), text);
            }
        }
        let searched = names.iter().map(|name| (*name).to_owned()).collect();
        Self { searched, files }
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.files.keys()
    }

    /// The code of the lines that use the name. `None` if the build has none of them.
    pub fn code_of_uses(
        &self,
        defined: &Definition<'_>,
        tables: &BuildTables,
    ) -> Option<BuiltLine> {
        if !self.searched.iter().any(|name| name == defined.name) {
            return None;
        }
        let of_language = self.files.iter();
        let of_language = of_language.filter(|(_, text)| text.is_go == defined.package.is_some());
        let uses = of_language.flat_map(|(file, text)| {
            let code = tables.lines.get(file);
            let built = BuiltText { text, code };
            let indices = (0..text.lines.len()).filter(move |index| {
                defined.is_used_in(file, &text.lines[*index].text)
                    && text.defined_name(*index) != Some(defined.name)
            });
            indices.filter_map(move |index| built.code_of_statement(index))
        });
        let mut all: Option<BuiltLine> = None;
        for code in uses.take(MAX_USES) {
            all.get_or_insert_default().add(code);
        }
        all
    }
}
