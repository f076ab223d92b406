//! The files of a description: the one that the user names, and those that its references lead to.
//!
//! A description may come from an untrusted checkout. So a reference is followed only to a file in the
//! description's own folder or below it, and never to a URL.

use std::collections::BTreeMap;

use harness_config::internal::read_yaml_within;
use serde_json::Value;

/// The limit of one file, and of all neighbouring files together.
pub const MAX_BYTES: u64 = 16 << 20;
const MAX_FILES: usize = 10_000;
const REFERENCE: &str = "$ref";
const ELSEWHERE: &str = "only files in the description's folder and below it are read";

/// Returns the text of a file by its path in the description's folder, or the reason why it cannot be read.
pub type ReadFile<'a> = dyn Fn(&str) -> Result<String, String> + 'a;

pub struct DescriptionFiles {
    /// The name of the first file.
    root: String,
    /// The content of each file, or the reason why it was not read, by its path in the description's folder. Each
    /// reference in the contents begins with such a path.
    contents: BTreeMap<String, Result<Value, String>>,
}

/// Reads JSON or YAML.
pub fn parse(name: &str, text: &str) -> Result<Value, String> {
    serde_json::from_str(text)
        .or_else(|_| read_yaml_within(name, text, MAX_BYTES).map_err(|error| error.to_string()))
}

impl DescriptionFiles {
    /// A description that a product has served, and that has no neighbours.
    pub fn served(content: Value) -> Self {
        Self::read("", content, &|_| {
            Err("a description that the product serves must be whole".to_owned())
        })
    }

    /// Reads the files that `content` refers to, and those that they refer to. `name` is the file of `content`.
    pub fn read(name: &str, content: Value, read_file: &ReadFile<'_>) -> Self {
        let (mut files, mut bytes) = (1, 0);
        let mut load = |path: &str| {
            if !is_in_folder(path) {
                return Err(ELSEWHERE.to_owned());
            }
            if files >= MAX_FILES || bytes > MAX_BYTES {
                let mib = MAX_BYTES >> 20;
                return Err(format!(
                    "the description has more than {MAX_FILES} files or {mib} MiB"
                ));
            }
            let text = read_file(path)?;
            files += 1;
            bytes += text.len() as u64;
            parse(path, &text)
        };
        let (mut contents, mut wanted) = (BTreeMap::new(), vec![name.to_owned()]);
        let mut first = Some(content);
        while let Some(path) = wanted.pop() {
            if contents.contains_key(&path) {
                continue;
            }
            let mut content = first.take().map_or_else(|| load(&path), Ok);
            if let Ok(content) = &mut content {
                name_files_of_references(content, &path, &mut wanted);
            }
            contents.insert(path, content);
        }
        Self {
            root: name.to_owned(),
            contents,
        }
    }

    pub fn root(&self) -> &Value {
        match self.contents.get(&self.root) {
            Some(Ok(content)) => content,
            _ => &Value::Null,
        }
    }

    /// The value that a reference names, or the reason why there is none.
    pub fn target(&self, reference: &str) -> Result<&Value, &str> {
        let (path, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        let content = self.contents.get(path).ok_or(ELSEWHERE)?;
        let content = content.as_ref().map_err(String::as_str)?;
        let pointer = pointer.replace("%7B", "{").replace("%7D", "}");
        content.pointer(&pointer).ok_or("its file has no such part")
    }
}

/// Makes each reference in the file `own` begin with the path of the file that it leads to, and adds that path to `wanted`.
fn name_files_of_references(value: &mut Value, own: &str, wanted: &mut Vec<String>) {
    if let Some(Value::String(reference)) = value.get_mut(REFERENCE) {
        let (file, pointer) = reference.split_at(reference.find('#').unwrap_or(reference.len()));
        let path = path_in_folder(own, file);
        *reference = format!("{path}{pointer}");
        wanted.push(path);
    }
    let inner: Vec<&mut Value> = match value {
        Value::Object(fields) => fields.values_mut().collect(),
        Value::Array(items) => items.iter_mut().collect(),
        _ => return,
    };
    for value in inner {
        name_files_of_references(value, own, wanted);
    }
}

/// The path of the file that the file `own` calls `file`. It begins with `..` if it leaves the description's folder.
fn path_in_folder(own: &str, file: &str) -> String {
    if file.is_empty() {
        return own.to_owned();
    }
    if is_absolute(file) {
        return file.to_owned();
    }
    let mut parts: Vec<&str> = own.split('/').collect();
    parts.pop();
    for part in file.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// Whether it is a URL, or a path from the root.
fn is_absolute(path: &str) -> bool {
    path.starts_with('/') || path.contains(':')
}

fn is_in_folder(path: &str) -> bool {
    !is_absolute(path) && path.split('/').all(|part| part != "..")
}
