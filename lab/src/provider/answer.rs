//! Whether a node's SSH server answers, without a login.

use std::{
    io::{self, Read as _},
    net::{TcpStream, ToSocketAddrs as _},
    time::Duration,
};

use super::NodeRecord;
use crate::patience::scaled;

/// How long a started container may take until its SSH server answers.
pub(super) const CONTAINER_START_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for a virtual machine.
pub(super) const MACHINE_START_TIMEOUT: Duration = Duration::from_secs(180);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Long, because each attempt that is given up leaves a slow node with another process.
const BANNER_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects and reads the first bytes that an SSH server sends.
pub(super) fn ssh_banner(node: &NodeRecord) -> io::Result<()> {
    let mut addresses = (node.access.host.as_str(), node.access.port).to_socket_addrs()?;
    let address = addresses.next().ok_or(io::ErrorKind::AddrNotAvailable)?;
    let mut stream = TcpStream::connect_timeout(&address, scaled(CONNECT_TIMEOUT))?;
    stream.set_read_timeout(Some(scaled(BANNER_TIMEOUT)))?;
    let mut banner = [0; 4];
    stream.read_exact(&mut banner)?;
    if &banner == b"SSH-" {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        "the peer is not an SSH server",
    ))
}
