//! `harness serve`: the results folder over HTTP, on loopback.
//!
//! Rules:
//! - it only reads, and only regular files whose real path is inside the results folder;
//! - it answers only requests addressed to a loopback name, so that a web site cannot reach it by its own name;
//! - what a node wrote is sent as plain text, never as a page;
//! - data folders and cores are sent only with `--with-node-files`;
//! - a client that stalls delays no other: it times out, or is dropped when its place is needed.

use std::{
    collections::VecDeque,
    convert::Infallible,
    fs, io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use harness_core::{exit::Exit, sync::Lock};
use harness_engine::{
    failure::{Failure, chain},
    options::CHECK_MEMORY_MIB,
    results::{
        self,
        catalog::{self, Catalog},
    },
};
use harness_report::{html, model::headline::Alarm, runs::reloading, text};
use harness_run::{
    check::{LimitedBudget, Limits, merge},
    load::LoadedRun,
    map::Mapped,
    memory::MIB,
    node_files,
    store::RunFolder,
};
use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Bytes, Incoming},
    header::{self, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    task::JoinHandle,
};

use crate::{args::serve::ServeArgs, terminal};

/// Well below the usual limit of 1,024 open files.
const CONNECTIONS_MAX: usize = 256;
/// Answers that are computed at once.
const ANSWERS_MAX: usize = 32;
/// For the head of a request.
const REQUEST_TIME: Duration = Duration::from_secs(5);
/// For one request and its answer.
const CONNECTION_TIME: Duration = Duration::from_secs(120);
/// How often the page of a running run reloads, in seconds.
const RELOAD_S: u32 = 5;
const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

type HttpReply = Response<Full<Bytes>>;

struct ResultsSite {
    /// The real path of the results folder.
    root: PathBuf,
    catalog: Mutex<Catalog>,
    answering: Semaphore,
    with_node_files: bool,
}

pub fn serve(args: ServeArgs) -> Result<Exit, Failure> {
    let root = fs::read_dir(&*args.results).and_then(|_| fs::canonicalize(&*args.results));
    let root = root.map_err(|error| {
        Failure::usage(format!(
            "{}: {error}; name the folder that contains runs/ with --results DIR",
            args.results.display()
        ))
    })?;
    let site = Arc::new(ResultsSite {
        catalog: Mutex::new(Catalog::open(&root)),
        root,
        answering: Semaphore::new(ANSWERS_MAX),
        with_node_files: args.with_node_files,
    });
    harness_engine::lab::runtime()?.block_on(async {
        let refused = |error: io::Error| {
            Failure::usage(format!(
                "port: cannot listen on {}: {error}; --port 0 takes a free one",
                args.port
            ))
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await.map_err(refused)?;
        let url = format!("http://{}/", listener.local_addr().map_err(refused)?);
        terminal::eprint(&format!("serving {} until Ctrl-C", args.results.display()));
        if args.json { crate::json::print(serde_json::json!({"url": url})) } else { terminal::print(&url) }
        tokio::select! {
            error = accept_all(listener, site) => Err(Failure::because("cannot accept connections", &error)),
            _ = tokio::signal::ctrl_c() => Ok(Exit::Interrupted),
        }
    })
}

struct OpenConnection {
    task: JoinHandle<()>,
    has_request: Arc<AtomicBool>,
}

async fn accept_all(listener: TcpListener, site: Arc<ResultsSite>) -> io::Error {
    let mut open: VecDeque<OpenConnection> = VecDeque::new();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
            Err(error) => return error,
        };
        open.retain(|connection| !connection.task.is_finished());
        if open.len() >= CONNECTIONS_MAX {
            let is_silent = |it: &OpenConnection| !it.has_request.load(Ordering::Relaxed);
            let oldest = open.iter().position(is_silent).unwrap_or(0);
            if let Some(dropped) = open.remove(oldest) {
                dropped.task.abort();
            }
        }
        let has_request = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(converse(
            stream,
            Arc::clone(&site),
            Arc::clone(&has_request),
        ));
        open.push_back(OpenConnection { task, has_request });
    }
}

async fn converse(stream: TcpStream, site: Arc<ResultsSite>, has_request: Arc<AtomicBool>) {
    let service = service_fn(move |request: Request<Incoming>| {
        has_request.store(true, Ordering::Relaxed);
        let site = Arc::clone(&site);
        async move {
            let _slot = site.answering.acquire().await;
            Ok::<_, Infallible>(tokio::task::block_in_place(|| site.answer(&request)))
        }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIME)
        .serve_connection(TokioIo::new(stream), service);
    // A browser that goes away is not an error of the server.
    let _ = tokio::time::timeout(CONNECTION_TIME, connection).await;
}

fn reply(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> HttpReply {
    let mut reply = Response::new(Full::new(body.into()));
    *reply.status_mut() = status;
    for (name, value) in [
        (header::CONTENT_TYPE, content_type),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
        (header::ALLOW, "GET, HEAD"),
    ] {
        reply
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    reply
}

/// Any port is accepted, because an SSH tunnel may have another.
fn is_loopback(host: &str) -> bool {
    let with_port = host
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok());
    matches!(
        with_port.map_or(host, |(name, _)| name),
        "127.0.0.1" | "localhost" | "[::1]"
    )
}

/// Decodes the path of an address. `None` if it is malformed, or a part of it starts with a dot.
fn relative_path(encoded: &str) -> Option<PathBuf> {
    let mut pieces = encoded.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    let path = String::from_utf8(bytes).ok()?;
    let parts = path.split('/').filter(|part| !part.is_empty());
    parts
        .map(|part| (!part.starts_with('.')).then_some(part))
        .collect()
}

/// Lets a response own a mapped file, so that a long history is not copied into memory.
struct MappedBody(Mapped);

impl AsRef<[u8]> for MappedBody {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl ResultsSite {
    fn answer(&self, request: &Request<Incoming>) -> HttpReply {
        let refuse = |status, why: &str| reply(status, TEXT, format!("{why}\n"));
        let host = request
            .headers()
            .get(header::HOST)
            .and_then(|host| host.to_str().ok());
        if !host.is_some_and(is_loopback) {
            let why = "use the address that harness serve printed";
            return refuse(StatusCode::FORBIDDEN, why);
        }
        if ![Method::GET, Method::HEAD].contains(request.method()) {
            return refuse(StatusCode::METHOD_NOT_ALLOWED, "results can only be read");
        }
        match relative_path(request.uri().path()).map_or(Ok(None), |path| self.resource(&path)) {
            Ok(Some(found)) => found,
            Ok(None) => refuse(
                StatusCode::NOT_FOUND,
                "there is no such file in the results",
            ),
            Err(error) => refuse(StatusCode::INTERNAL_SERVER_ERROR, &chain(&*error)),
        }
    }

    fn resource(&self, path: &Path) -> anyhow::Result<Option<HttpReply>> {
        let index = || self.catalog.locked().index();
        let found =
            |content_type, body: Bytes| anyhow::Ok(Some(reply(StatusCode::OK, content_type, body)));
        match path.to_str() {
            Some("" | catalog::PAGE) => return found(HTML, index()?.page(true)?.into()),
            Some("index.json") => return found(JSON, serde_json::to_vec(&index()?)?.into()),
            _ => {}
        }
        if let Some(file) = self.inside(path).filter(|file| file.is_file()) {
            let mut parts = file.strip_prefix(&self.root)?.iter();
            if !self.with_node_files && parts.any(|part| part == node_files::FOLDER) {
                let why = "data folders and cores hold keys; serve --with-node-files sends them\n";
                return Ok(Some(reply(StatusCode::FORBIDDEN, TEXT, why)));
            }
            let content_type = match path.extension().and_then(|end| end.to_str()) {
                _ if path.iter().any(|part| part == "logs") => TEXT,
                Some("html") => HTML,
                Some("json") => JSON,
                Some("png") => "image/png",
                Some("gz") => "application/gzip",
                _ => TEXT,
            };
            let body = Bytes::from_owner(MappedBody(Mapped::open(&file)?));
            return found(content_type, body);
        }
        let is_run = |folder: PathBuf| {
            ["meta.json", results::PAGE]
                .iter()
                .any(|file| folder.join(file).is_file())
        };
        if self.inside(path).is_some_and(is_run) {
            let page = path.join(results::PAGE);
            let address = format!("/{}", text::in_address(&page.to_string_lossy()));
            let mut moved = reply(StatusCode::FOUND, TEXT, "");
            let headers = moved.headers_mut();
            headers.insert(header::LOCATION, HeaderValue::try_from(address)?);
            return Ok(Some(moved));
        }
        let folder = path.parent().filter(|_| path.ends_with(results::PAGE));
        let folder = folder.and_then(|folder| self.inside(folder));
        match folder.filter(|folder| folder.join("meta.json").is_file()) {
            Some(folder) if self.has_all_files_of(&folder)? => {
                report_so_far(RunFolder::at(&folder)).map(Some)
            }
            _ => Ok(None),
        }
    }

    fn inside(&self, path: &Path) -> Option<PathBuf> {
        fs::canonicalize(self.root.join(path))
            .ok()
            .filter(|real| real.starts_with(&self.root))
    }

    /// A report quotes the files of its run, so none of them may link to the outside.
    fn has_all_files_of(&self, folder: &Path) -> io::Result<bool> {
        let files = harness_run::files::tree(folder)?;
        Ok(files.iter().all(|(name, metadata)| {
            metadata.is_file() || self.inside(&folder.join(name)).is_some()
        }))
    }
}

/// Draws a run that has no page yet. Nothing is judged or stored.
fn report_so_far(folder: RunFolder) -> anyhow::Result<HttpReply> {
    let running = folder.process().is_some();
    let budget = LimitedBudget::start(Limits {
        time: CONNECTION_TIME,
        memory_bytes: CHECK_MEMORY_MIB * MIB,
        memory_set_by: "harness serve",
    });
    let run = LoadedRun::load_within(folder, &budget)?;
    let verdict = run.verdict.clone().unwrap_or_else(|| merge(Vec::new()));
    let model = &mut results::model(&run, &verdict);
    if !running {
        return Ok(reply(StatusCode::OK, HTML, html::render(model)?));
    }
    let phase = run.meta.phases.last().map_or("form", |phase| &phase.name);
    // This sentence suggests `harness check`, which refuses a running run.
    model
        .sentences
        .retain(|sentence| sentence.anchor != "checkers");
    model.alarms.push(Alarm {
        kind: "incomplete",
        word: "RUNNING",
        text: format!(
            "Phase: {phase}. The verdict comes at the end; this page reloads every {RELOAD_S} s."
        ),
    });
    let page = reloading(&html::render(model)?, RELOAD_S);
    Ok(reply(StatusCode::OK, HTML, page))
}
