//! Uploads images to a server, once each; a property identifies them there.
//!
//! The tarball of `metadata.yaml` and `rootfs/` is streamed from `tar` and never stored on the controller.
//! It is compressed (`gzip -1`) only for a remote server.
//!
//! Contract:
//! - an uploaded image stays on the server when the lab goes down;
//! - a failure of `tar` aborts the request, so the server never accepts a truncated tarball.
//!
//! Source: LXD's documentation, "Image format".

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    pin::Pin,
    process::Stdio,
    task::{Context, Poll},
};

use http_body_util::BodyExt as _;
use hyper::body::{Body, Bytes, Frame};
use serde::Deserialize;
use serde_json::json;
use tokio::{io::AsyncReadExt as _, sync::mpsc};

use super::{LabError, ServerError, client::ApiClient};
use crate::{
    host::{self, HostError},
    image::Image,
    state::{self, StateFolder},
};

/// The property that names one of our images on a server.
const PROPERTY: &str = "harness-image";
/// Version of the tarball's layout. Increment it to upload all images again.
const IMPORT_VERSION: u32 = 1;
/// How much of a tarball is sent at once, in bytes.
const CHUNK_BYTES: usize = 256 * 1024;
/// How many such pieces may wait to be sent.
const CHUNKS: usize = 8;
/// Limit on the captured stderr of `tar`.
const STDERR_LIMIT_BYTES: u64 = 16 * 1024;

/// An image as a server lists it (only the fields in use).
#[derive(Debug, Deserialize)]
struct ListedImage {
    fingerprint: String,
    #[serde(default)]
    properties: BTreeMap<String, String>,
}

/// Returns the image's fingerprint on the server. If it is missing, calls `sending` and uploads it.
pub(super) async fn ensure(
    client: &ApiClient,
    state: &StateFolder,
    image: &Image,
    compress: bool,
    sending: impl FnOnce(),
) -> Result<String, LabError> {
    if let Some(fingerprint) = find(client, &image.name).await? {
        return Ok(fingerprint);
    }
    sending();
    let folder = state.root().join(format!(".import-{}", std::process::id()));
    let sent = send(client, &folder, image, compress).await;
    state::remove_folder(&folder)?;
    match sent {
        // The server refuses the upload if another lab uploaded the same image meanwhile.
        Err(
            error @ LabError::Server(ServerError::Operation { .. } | ServerError::Refused { .. }),
        ) => find(client, &image.name).await?.ok_or(error),
        sent => sent,
    }
}

fn property(name: &str) -> String {
    format!("{name}-v{IMPORT_VERSION}")
}

async fn find(client: &ApiClient, name: &str) -> Result<Option<String>, ServerError> {
    let listed: Vec<ListedImage> = client.get("/1.0/images?recursion=1").await?;
    let wanted = property(name);
    let found = listed
        .into_iter()
        .find(|image| image.properties.get(PROPERTY) == Some(&wanted));
    Ok(found.map(|image| image.fingerprint))
}

async fn send(
    client: &ApiClient,
    folder: &Path,
    image: &Image,
    compress: bool,
) -> Result<String, LabError> {
    state::make_folder(folder, 0o700)?;
    let metadata = metadata(image);
    state::write_atomic(&folder.join("metadata.yaml"), 0o644, metadata.as_bytes())?;
    let (sender, receiver) = mpsc::channel(CHUNKS);
    let tar = tokio::spawn(tar(arguments(folder, &image.rootfs, compress), sender));
    let sent = client
        .upload("/1.0/images", Tarball { receiver }.boxed())
        .await;
    // Report tar's error first: it would be the cause of the upload's.
    tar.await
        .map_err(|error| LabError::Panicked(error.to_string()))??;
    // The client returns the operation's metadata.
    match sent?["fingerprint"].as_str() {
        Some(fingerprint) => Ok(fingerprint.to_owned()),
        None => Err(ServerError::BadResponse {
            call: "POST /1.0/images".to_owned(),
            detail: "it named no fingerprint".to_owned(),
        }
        .into()),
    }
}

/// `metadata.yaml`, as JSON, which is YAML.
fn metadata(image: &Image) -> String {
    let meta = json!({
        "architecture": std::env::consts::ARCH,
        "creation_date": image.meta.built_unix_ms / 1000,
        "properties": {
            "description": format!("harness {}", image.meta.recipe),
            "os": "debian",
            "release": image.meta.recipe.suite().name(),
            PROPERTY: property(&image.name),
        },
    });
    format!("{meta}\n")
}

fn arguments(folder: &Path, rootfs: &Path, compress: bool) -> Vec<String> {
    let parent = rootfs.parent().unwrap_or(rootfs);
    let mut arguments: Vec<String> = [
        "--create",
        "--file=-",
        "--numeric-owner",
        "--xattrs",
        "--one-file-system",
        // The server gives a container devices of its own, and cannot make these everywhere.
        "--exclude=rootfs/dev/*",
    ]
    .map(str::to_owned)
    .into();
    if compress {
        arguments.push("--use-compress-program=gzip -1".to_owned());
    }
    let paths: [(PathBuf, &str); 2] = [(folder.into(), "metadata.yaml"), (parent.into(), "rootfs")];
    for (folder, name) in paths {
        arguments.extend([
            "-C".to_owned(),
            folder.to_string_lossy().into_owned(),
            name.to_owned(),
        ]);
    }
    arguments
}

/// Streams the output of `tar`, followed by an error if it fails.
async fn tar(
    arguments: Vec<String>,
    sender: mpsc::Sender<io::Result<Bytes>>,
) -> Result<(), HostError> {
    let line = host::line("tar", &arguments);
    let start = |source| HostError::Start {
        command: line.clone(),
        source,
    };
    let mut command = tokio::process::Command::from(host::command("tar")?);
    let mut child = command
        .args(&arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(start)?;
    let mut complaint = Vec::new();
    let mut passed_on = true;
    if let (Some(mut output), Some(errors)) = (child.stdout.take(), child.stderr.take()) {
        // Owns tar's stdout, so that tar exits and closes stderr when the upload ends early.
        let sender = &sender;
        let pass_on = async move {
            loop {
                let mut chunk = vec![0; CHUNK_BYTES];
                match output.read(&mut chunk).await {
                    Ok(0) => return true,
                    Ok(bytes) => {
                        chunk.truncate(bytes);
                        if sender.send(Ok(chunk.into())).await.is_err() {
                            // The server closed the connection; the upload reports why.
                            return false;
                        }
                    }
                    Err(_) => return false,
                }
            }
        };
        let mut errors = errors.take(STDERR_LIMIT_BYTES);
        (passed_on, _) = tokio::join!(pass_on, errors.read_to_end(&mut complaint));
    }
    if !passed_on {
        return Ok(());
    }
    let status = child.wait().await.map_err(start)?;
    if status.success() {
        return Ok(());
    }
    // A clean EOF would make a truncated tarball look complete.
    let _ = sender.send(Err(io::Error::other("tar failed"))).await;
    Err(host::failed(
        &line,
        status.code(),
        "",
        &String::from_utf8_lossy(&complaint),
    ))
}

/// The output of `tar` as a request body.
struct Tarball {
    receiver: mpsc::Receiver<io::Result<Bytes>>,
}

impl Body for Tarball {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.receiver
            .poll_recv(context)
            .map(|chunk| chunk.map(|chunk| chunk.map(Frame::data)))
    }
}
