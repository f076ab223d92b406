//! Holds the tours' answers against SQLite itself.

use dqlite_wire::client::ExecResult;
use rusqlite::types::Value as Stored;

use super::*;
use crate::{
    check::answer::Answer,
    sql::{
        question::{SqlRequest, executed, rows},
        session::Sql,
    },
};

fn answer(connection: &rusqlite::Connection, request: &SqlRequest) -> rusqlite::Result<Answer> {
    let text = request.as_text().unwrap();
    if !request.is_query() {
        connection.execute_batch(text)?;
        return Ok(Answer::Success(executed(ExecResult {
            last_insert_id: connection.last_insert_rowid().cast_unsigned(),
            rows_affected: connection.changes(),
        })));
    }
    let mut statement = connection.prepare(text)?;
    let columns = 0..statement.column_count();
    let cell = |stored| match stored {
        Stored::Integer(number) => Sql::Integer(number),
        Stored::Text(text) => Sql::Text(text),
        _ => Sql::Null,
    };
    let cells = |row: &rusqlite::Row<'_>| columns.clone().map(|at| row.get(at).map(cell)).collect();
    let all = statement.query_map([], cells)?;
    Ok(Answer::Success(rows(all.collect::<Result<_, _>>()?)))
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
    tour.steps().questions.iter().find_map(|question| {
        let Request::Sql {
            request,
            connection,
        } = &question.request
        else {
            panic!("{question:?} is no SQL");
        };
        // The first step of some tours only asks whether dqlite is recent.
        request.as_text()?;
        let answer = answer(&connections[*connection], request);
        let answer = answer.unwrap_or_else(|error| Answer::Refusal {
            code: None,
            content: error.to_string().into(),
        });
        let Difference { expected, actual } =
            question.expectation.difference(&answer, &|_| None)?;
        Some(format!("{}: {actual} for {expected}", question.describe()))
    })
}

#[test]
fn sqlite_gives_the_answers_of_every_tour_but_those_about_dqlite() {
    let about_dqlite = ["forbidden", "prepared", "protocol", "garbled"];
    for tour in &TOURS {
        match about_dqlite.contains(&tour.name) {
            true => assert!(!tour.steps().questions.is_empty()),
            false => assert_eq!(first_difference(tour, ""), None, "{}", tour.name),
        }
    }
}

#[test]
fn a_server_that_is_set_up_wrongly_gets_another_answer() {
    for (send, setting, expected) in [
        (
            "tour-constraints",
            "PRAGMA foreign_keys = OFF",
            "INSERT INTO child VALUES (3): a success",
        ),
        (
            "tour-constraints",
            "PRAGMA ignore_check_constraints = ON",
            "(3, ''): a success",
        ),
        ("tour-large", "PRAGMA max_page_count = 1500", "disk is full"),
        (
            "tour-transactions",
            "PRAGMA query_only = ON",
            "readonly database\" for a success",
        ),
    ] {
        let difference = first_difference(Tour::of_send(send).unwrap(), setting).unwrap();
        assert!(difference.contains(expected), "{difference}");
    }
}
