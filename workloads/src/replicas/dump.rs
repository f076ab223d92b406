//! Opens a dumped database with SQLite, checks its integrity and digests its tables.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use harness_core::replica::TableDigest;
use rusqlite::{Connection, ErrorCode, types::ValueRef};
use sha2::{Digest, Sha256};

/// Holds the markers. Its rows are not compared.
pub(super) const MARKER_TABLE: &str = "harness_markers";
/// How many differing rows of a table, and how many findings of the integrity check, are stored.
const EXAMPLE_LIMIT: usize = 3;
/// How much of each end of a long row is stored.
const ROW_END_CHARS: usize = 50;
// Sizes in SQLite's file format.
const WAL_HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
const PAGE_LIMIT_BYTES: usize = 65_536;

/// The files of a database. Both are empty if it does not exist.
#[derive(Clone, Debug, Default)]
pub struct Dump {
    pub database: Vec<u8>,
    pub wal: Vec<u8>,
}

/// Each distinct row as text, and how often it occurs.
type RowCounts = BTreeMap<String, u64>;

#[derive(Default)]
pub(super) struct DatabaseContents {
    /// The newest marker in the copy.
    pub marker: Option<u64>,
    pub corruption: Vec<String>,
    pub tables: BTreeMap<String, RowCounts>,
}

impl Dump {
    /// From the names and contents of dumped files.
    pub fn of(files: impl IntoIterator<Item = (String, Vec<u8>)>) -> Self {
        let mut dump = Self::default();
        for (name, data) in files {
            match name.ends_with("-wal") {
                true => dump.wal = data,
                false => dump.database = data,
            }
        }
        dump
    }

    /// The elements of the workload `set`.
    pub(crate) fn elements(&self) -> std::io::Result<BTreeSet<i64>> {
        let contents = self.read()?;
        let rows = contents.tables.get("elements");
        let rows =
            rows.ok_or_else(|| std::io::Error::other("its copy has no table of elements"))?;
        let element = |row: &String| row.strip_prefix("(v=")?.strip_suffix(')')?.parse().ok();
        Ok(rows.keys().filter_map(element).collect())
    }

    /// The database with the committed frames of its log applied; `None` if the log is malformed.
    ///
    /// A running node reads its frames without verifying their checksums. SQLite's recovery would stop at a
    /// damaged frame, and the copy would pass for an intact one that lags.
    fn checkpointed(&self) -> Option<Vec<u8>> {
        let mut database = self.database.clone();
        let Some((header, frames @ [_, ..])) = self.wal.split_at_checked(WAL_HEADER_BYTES) else {
            return Some(database);
        };
        let word = |bytes: &[u8]| {
            bytes
                .iter()
                .fold(0, |word, byte| word << 8 | usize::from(*byte))
        };
        let (page_bytes, salt) = (word(&header[8..12]), &header[16..24]);
        if !page_bytes.is_power_of_two() || page_bytes > PAGE_LIMIT_BYTES {
            return None;
        }
        let limit_bytes = database.len() + frames.len() + PAGE_LIMIT_BYTES;
        let mut transaction = Vec::new();
        let frames = frames.chunks_exact(FRAME_HEADER_BYTES + page_bytes);
        // Frames with another salt are left over from before a checkpoint.
        for frame in frames.take_while(|frame| &frame[8..16] == salt) {
            transaction.push((
                word(&frame[..4]).checked_sub(1)?,
                &frame[FRAME_HEADER_BYTES..],
            ));
            // Only the last frame of a transaction has the size of the database.
            match word(&frame[4..8]).checked_mul(page_bytes)? {
                0 => continue,
                size_bytes if size_bytes > limit_bytes => return None,
                size_bytes => database.resize(size_bytes, 0),
            }
            for (index, content) in transaction.drain(..) {
                if let Some(page) = database.chunks_exact_mut(page_bytes).nth(index) {
                    page.copy_from_slice(content);
                }
            }
        }
        Some(database)
    }

    /// A damaged database is a result. An error is the controller's own, such as a full disk.
    pub(super) fn read(&self) -> std::io::Result<DatabaseContents> {
        let Some(database) = self.checkpointed() else {
            return Ok(DatabaseContents::corrupt(
                "the write-ahead log is malformed".to_owned(),
            ));
        };
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("dump");
        fs::write(&path, database)?;
        let read = Connection::open(path).and_then(|connection| contents(&connection));
        read.or_else(|error| match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                Ok(DatabaseContents::corrupt(error.to_string()))
            }
            _ => Err(std::io::Error::other(error)),
        })
    }
}

fn contents(connection: &Connection) -> rusqlite::Result<DatabaseContents> {
    connection.pragma_update(None, "synchronous", "OFF")?;
    let mut contents = DatabaseContents::default();
    let findings = texts(
        connection,
        &format!("PRAGMA integrity_check({EXAMPLE_LIMIT})"),
    )?;
    if findings != ["ok"] {
        let lines = findings.iter().flat_map(|finding| finding.lines());
        let lines = lines.filter(|line| !line.starts_with("*** in database"));
        contents.corruption = lines.map(str::to_owned).collect();
        return Ok(contents);
    }
    let schema = rows(connection, "SELECT name, sql FROM sqlite_schema")?;
    contents.tables.insert("sqlite_schema".to_owned(), schema);
    for name in texts(
        connection,
        "SELECT name FROM sqlite_schema WHERE type = 'table'",
    )? {
        if name == MARKER_TABLE {
            let newest = format!("SELECT max(n) FROM {MARKER_TABLE}");
            contents.marker = connection.query_row(&newest, [], |row| row.get(0))?;
        } else {
            let all = format!("SELECT * FROM \"{}\"", name.replace('"', "\"\""));
            contents.tables.insert(name, rows(connection, &all)?);
        }
    }
    Ok(contents)
}

fn texts(connection: &Connection, query: &str) -> rusqlite::Result<Vec<String>> {
    let mut statement = connection.prepare(query)?;
    statement.query_map([], |row| row.get(0))?.collect()
}

fn rows(connection: &Connection, query: &str) -> rusqlite::Result<RowCounts> {
    let mut statement = connection.prepare(query)?;
    let columns = statement.column_names().into_iter();
    let columns: Vec<String> = columns.map(str::to_owned).collect();
    let (mut rows, mut cursor) = (RowCounts::new(), statement.query([])?);
    while let Some(row) = cursor.next()? {
        let mut cells = Vec::new();
        for (index, column) in columns.iter().enumerate() {
            cells.push(format!("{column}={}", literal(row.get_ref(index)?)));
        }
        *rows.entry(format!("({})", cells.join(", "))).or_default() += 1;
    }
    Ok(rows)
}

/// ASCII text that differs for any two values or types.
fn literal(value: ValueRef<'_>) -> String {
    match value {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Integer(number) => number.to_string(),
        ValueRef::Real(number) => format!("{number:?}"),
        ValueRef::Text(bytes) => format!("'{}'", bytes.escape_ascii()),
        ValueRef::Blob(bytes) => format!("b'{}'", bytes.escape_ascii()),
    }
}

/// Keeps both ends of a long row: the key comes first, and lists grow at the end.
fn example(row: &str, count: u64) -> String {
    let mut characters: Vec<char> = row.chars().collect();
    if characters.len() > 2 * ROW_END_CHARS {
        let middle = ROW_END_CHARS..characters.len() - ROW_END_CHARS;
        characters.splice(middle, ['…']);
    }
    let row = String::from_iter(characters);
    match count {
        1 => row,
        _ => format!("{row} {count} times"),
    }
}

impl DatabaseContents {
    fn corrupt(finding: String) -> Self {
        Self {
            corruption: vec![finding],
            ..Self::default()
        }
    }

    /// Digests each table, with examples of the rows that one of `peers` lacks or has less often.
    pub fn digests(&self, peers: &[&Self]) -> BTreeMap<String, TableDigest> {
        let digest = |(name, rows): (&String, &RowCounts)| {
            let mut hash = Sha256::new();
            for (row, count) in rows {
                hash.update(format!("{count} {row}\n"));
            }
            let differing = rows.iter().filter(|(row, count)| {
                let mut tables = peers.iter().map(|peer| peer.tables.get(name));
                tables.any(|table| table.and_then(|table| table.get(*row)) < Some(*count))
            });
            let examples = differing.take(EXAMPLE_LIMIT);
            let table = TableDigest {
                row_count: rows.values().sum(),
                sha256: format!("{:x}", hash.finalize()),
                differing_rows: examples.map(|(row, count)| example(row, *count)).collect(),
            };
            (name.clone(), table)
        };
        self.tables.iter().map(digest).collect()
    }
}
