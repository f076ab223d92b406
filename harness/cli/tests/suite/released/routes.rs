//! The routes of `harness serve`.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    process::Child,
};

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    frozen::{CommandLine, NewKeys, compare, lines, only_corrections},
    keys::{KeyTypes, compare_keys},
};

#[derive(Deserialize)]
struct ReleasedServer {
    #[serde(flatten)]
    command: CommandLine,
    routes: Vec<ReleasedRoute>,
}

#[derive(Deserialize)]
struct ReleasedRoute {
    /// Method and path.
    request: String,
    /// `status` and `type`.
    reply: Value,
    #[serde(default)]
    keys: KeyTypes,
}

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Status and content type, and the body if it is JSON.
fn fetch(address: &str, request: &str) -> (Value, Value) {
    let mut stream = TcpStream::connect(address).expect("a connection");
    write!(stream, "{request} HTTP/1.1\r\nHost: {address}\r\n\r\n").expect("a request");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).expect("a reply");
    let (head, body) = reply.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1);
    let content_type = head
        .lines()
        .find_map(|line| line.strip_prefix("content-type: "));
    (
        json!({"status": status, "type": content_type}),
        serde_json::from_str(body).unwrap_or_default(),
    )
}

#[test]
fn routes_answer_with_the_released_status_type_and_keys() {
    let mut found = Vec::new();
    for served in lines::<ReleasedServer>("routes.jsonl") {
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let (work, state) = served.command.prepare(scratch.path());
        let mut server = KilledOnDrop(served.command.spawn_in(&work, &state));
        let mut line = String::new();
        let stdout = server.0.stdout.as_mut().expect("a pipe");
        BufReader::new(stdout).read_line(&mut line).expect("a line");
        let printed: Value = serde_json::from_str(&line).expect("JSON");
        let url = printed["url"].as_str().expect("an address");
        let address = url.trim_start_matches("http://").trim_end_matches('/');
        for route in &served.routes {
            let (case, (reply, body)) = (&route.request, fetch(address, &route.request));
            compare(case, "", &route.reply, &reply, NewKeys::Allowed, &mut found);
            compare_keys(case, &route.keys, &body, &mut found);
        }
    }
    only_corrections("routes", found);
}
