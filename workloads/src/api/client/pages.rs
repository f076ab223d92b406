//! Reads the further pages of a list, and joins them into one answer.
//!
//! Each member is asked for its own pages, since members may cut a list at other items, and use tokens of their own. For the
//! same reason, the answer has none of the fields that lead from page to page.

use std::collections::BTreeSet;

use harness_checkers::api::call::Answer;
use hyper::{StatusCode, header::LINK};
use serde_json::{Value, json};

use super::{
    Caller, READ_LIMIT,
    caller::content_of,
    fetch::Fetched,
    get,
    link::{bare_path, linked_path},
};
use crate::api::{notes::field, path::path_with, variant::merge};

const MAX_PAGES: usize = 100;

/// The fields that may have a link to the next page.
const LINK_FIELDS: [&str; 10] = [
    "next",
    "next_page",
    "nextPage",
    "nextLink",
    "@odata.nextLink",
    "links/next",
    "_links/next/href",
    "paging/next",
    "pagination/next",
    "meta/next",
];
/// The fields that may have a token for the next page, each with the parameter that takes the token.
const TOKEN_FIELDS: [(&str, &str); 7] = [
    ("nextPageToken", "pageToken"),
    ("next_page_token", "page_token"),
    ("nextCursor", "cursor"),
    ("next_cursor", "cursor"),
    ("nextToken", "nextToken"),
    ("next_token", "next_token"),
    ("metadata/continue", "continue"),
];

fn remove_field(page: &mut Value, name: &str) {
    let patch = name
        .rsplit('/')
        .fold(Value::Null, |inner, key| json!({key: inner}));
    merge(page, &patch);
}

/// The link with the relation `next` in a header `Link`.
fn next_in_header(header: &str) -> Option<&str> {
    header.split('<').find_map(|entry| {
        let (link, parameters) = entry.split_once('>')?;
        let mut parameters = parameters.split([';', ',']).map(str::trim);
        parameters
            .any(|parameter| ["rel=\"next\"", "rel=next"].contains(&parameter))
            .then_some(link)
    })
}

/// Removes what leads to the next page, and returns that page's path. It differs from `first_path` only in its query.
fn take_next(page: &mut Value, fetched: &Fetched, first_path: &str) -> Option<String> {
    let page_at = |link: &str| {
        let path = linked_path(link, &fetched.origin.path)?;
        (bare_path(&path) == bare_path(first_path)).then_some(path)
    };
    let text_of = |name: &str| field(page, name).as_str().filter(|text| !text.is_empty());
    let of_links = LINK_FIELDS.map(|name| Some((name, page_at(text_of(name)?)?)));
    let of_tokens = TOKEN_FIELDS.map(|(name, parameter)| {
        let path = path_with(first_path, &json!({parameter: text_of(name)?}));
        Some((name, path))
    });
    let mut next = None;
    for (name, path) in of_links.into_iter().chain(of_tokens).flatten() {
        remove_field(page, name);
        next.get_or_insert(path);
    }
    next.or_else(|| {
        let mut headers = fetched.response.headers().get_all(LINK).iter();
        headers.find_map(|header| page_at(next_in_header(header.to_str().ok()?)?))
    })
}

fn has_items(page: &Value) -> bool {
    match page {
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(has_items),
        _ => false,
    }
}

/// Adds the items of the page's lists to the lists of the whole. Any other field keeps the value of the first page.
fn append(whole: &mut Value, page: &Value) {
    match (whole, page) {
        (Value::Array(items), Value::Array(further)) => items.extend_from_slice(further),
        (Value::Object(fields), _) => {
            for (name, value) in fields {
                append(value, &page[name]);
            }
        }
        _ => {}
    }
}

impl Caller<'_> {
    /// The content of a successful read, with that of its further pages.
    pub(super) async fn all_pages(&self, first: &Fetched) -> Result<Value, Answer> {
        let mut whole = content_of(first.response.body());
        if !has_items(&whole) {
            return Ok(whole);
        }
        let first_path = &first.origin.path;
        let mut next = take_next(&mut whole, first, first_path);
        let mut paths = BTreeSet::from([first_path.clone()]);
        let mut last_body = first.response.body().clone();
        while let Some(path) = next.take()
            && paths.len() < MAX_PAGES
            && paths.insert(path.clone())
        {
            let fetched = self
                .fetch(&first.origin.member, &get(&path), READ_LIMIT)
                .await?;
            let (status, body) = (fetched.response.status(), fetched.response.body());
            // The product refuses or ignores the parameter, so the token was not meant for it.
            if status == StatusCode::BAD_REQUEST || *body == last_body {
                break;
            }
            let mut page = content_of(body);
            if !status.is_success() {
                return Err(self.answer_of(status, page));
            }
            next = take_next(&mut page, &fetched, first_path).filter(|_| has_items(&page));
            append(&mut whole, &page);
            last_body = body.clone();
        }
        Ok(whole)
    }
}
