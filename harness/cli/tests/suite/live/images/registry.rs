//! A registry on loopback that serves one OCI folder, and only to a client with the password.

use std::{
    fs,
    io::{self, BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    thread,
};

use serde_json::Value;

/// `tester:open-sesame`, as a file of credentials and a request have it.
pub const CREDENTIALS: &str = "dGVzdGVyOm9wZW4tc2VzYW1l";
const TLS_HANDSHAKE: u8 = 0x16;

/// Every name and tag leads to the folder's image.
pub fn serve(layout: PathBuf) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming() {
            // A client may hang up at any time.
            let _ = answer(&stream.unwrap(), &layout);
        }
    });
    address
}

pub fn digest(layout: &Path) -> String {
    let index = fs::read(layout.join("index.json")).unwrap();
    let index: Value = serde_json::from_slice(&index).unwrap();
    index["manifests"][0]["digest"].as_str().unwrap().to_owned()
}

fn answer(mut stream: &TcpStream, layout: &Path) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    if reader
        .fill_buf()?
        .first()
        .is_none_or(|it| *it == TLS_HANDSHAKE)
    {
        return Ok(());
    }
    let lines = reader.lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let path = head[0].split(' ').nth(1).unwrap();
    let blob = |digest: &str| fs::read(layout.join("blobs").join(digest.replace(':', "/")));
    let (status, body) = match path.rsplit('/').take(2).collect::<Vec<_>>()[..] {
        _ if !head.iter().any(|line| line.ends_with(CREDENTIALS)) => ("401 Unauthorized", vec![]),
        [_, "manifests"] => ("200 OK", blob(&digest(layout))?),
        [digest, "blobs"] => ("200 OK", blob(digest)?),
        _ => ("200 OK", vec![]),
    };
    write!(
        stream,
        "HTTP/1.1 {status}\r\nWWW-Authenticate: Basic realm=\"test\"\r\n\
         Content-Type: application/vnd.oci.image.manifest.v1+json\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    )?;
    stream.write_all(&body)
}
