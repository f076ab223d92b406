//! Holds the tours' answers against SQLite itself.

use std::time::Duration;

use rusqlite::types::Value as Stored;

use super::*;

fn answer(connection: &rusqlite::Connection, step: &TourStep) -> rusqlite::Result<TourAnswer> {
    if !matches!(step.expected, Expected::Values(_)) {
        connection.execute_batch(&step.text())?;
        return Ok(TourAnswer::Executed(ExecResult {
            last_insert_id: connection.last_insert_rowid().cast_unsigned(),
            rows_affected: connection.changes(),
        }));
    }
    let mut statement = connection.prepare(&step.text())?;
    let columns = 0..statement.column_count();
    let cell = |stored| match stored {
        Stored::Integer(number) => Sql::Integer(number),
        Stored::Text(text) => Sql::Text(text),
        _ => Sql::Null,
    };
    let cells = |row: &rusqlite::Row<'_>| columns.clone().map(|at| row.get(at).map(cell)).collect();
    let rows = statement.query_map([], cells)?;
    Ok(TourAnswer::Rows(rows.collect::<Result<_, _>>()?))
}

/// The first statement that gets another answer, with the difference, on connections that have run `setting` first.
fn first_difference(tour: &Tour, setting: &str) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let connections = [(); 2].map(|()| {
        let connection = rusqlite::Connection::open(folder.path().join("database")).unwrap();
        connection.busy_timeout(Duration::ZERO).unwrap();
        let as_in_dqlite =
            "PRAGMA journal_mode = WAL; PRAGMA foreign_keys = ON; PRAGMA synchronous = OFF";
        connection.execute_batch(as_in_dqlite).unwrap();
        connection.execute_batch(setting).unwrap();
        connection
    });
    tour.steps.iter().find_map(|step| {
        let answer = answer(&connections[step.connection], step);
        let answer = answer.unwrap_or_else(|error| TourAnswer::Refused(error.to_string()));
        match step.compare(&answer) {
            Err(ExtraError::WrongResult(difference)) => Some(format!("{}: {difference}", step.sql)),
            _ => None,
        }
    })
}

#[test]
fn sqlite_gives_the_answers_of_every_tour_but_those_about_dqlite() {
    let about_dqlite = ["forbidden", "prepared", "protocol", "garbled"];
    for tour in TOURS
        .iter()
        .filter(|tour| !about_dqlite.contains(&tour.name))
    {
        assert_eq!(first_difference(tour, ""), None, "{}", tour.name);
    }
}

#[test]
fn a_server_that_is_set_up_wrongly_gets_another_answer() {
    for (send, setting, expected) in [
        (
            "tour-constraints",
            "PRAGMA foreign_keys = OFF",
            "INSERT INTO child VALUES (3): got success",
        ),
        (
            "tour-constraints",
            "PRAGMA ignore_check_constraints = ON",
            "in place of the error \"CHECK\"",
        ),
        (
            "tour-large",
            "PRAGMA max_page_count = 1500",
            "in place of 3000 changed rows",
        ),
        (
            "tour-transactions",
            "PRAGMA query_only = ON",
            "readonly database\" in place of success",
        ),
    ] {
        let difference = first_difference(Tour::of_send(send).unwrap(), setting).unwrap();
        assert!(difference.contains(expected), "{difference}");
    }
}

#[test]
fn each_tour_is_in_the_manual() {
    let manual = include_str!("../../../../harness/manual/products/dqlite.md");
    for tour in &TOURS {
        assert!(
            manual.contains(&format!("| `{}` |", tour.send_name())),
            "{}",
            tour.name
        );
    }
}
