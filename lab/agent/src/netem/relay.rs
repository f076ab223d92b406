//! The relay receives packets from an NFQUEUE, holds them, and resends them through a raw socket.

use std::{
    collections::BTreeMap,
    fmt, io,
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::OwnedFd,
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, poll},
    io::Errno,
    net::{
        AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, bind, ipproto,
        netlink::{self, SocketAddrNetlink},
        recv, send, sendto, socket_with, sockopt,
    },
};

use super::{
    shape::Impairment,
    wire::{self, NetlinkMessage, PacketVerdict},
};
use crate::{node, random::mix};

/// A queue number that other software is unlikely to use.
const QUEUE: u16 = 18_497;
/// How many packets are held at most.
const HELD_MAX: usize = 10_000;
/// Size of the receive and send socket buffers.
const BUFFER_BYTES: usize = 8 << 20;
/// The longest message of the kernel: a packet and its attributes.
const MESSAGE_BYTES: usize = (64 << 10) + 1024;
/// How long the kernel may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// The total length field of an IPv4 header.
const LENGTH: std::ops::Range<usize> = 2..4;
/// The destination field of an IPv4 header.
const DESTINATION: std::ops::Range<usize> = 16..20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelayCounts {
    /// Packets captured.
    taken: u64,
    /// Captured packets that the fault affected.
    touched: u64,
    /// Packets that were sent, copies included.
    sent: u64,
    /// Minimum and maximum delay of the sent packets.
    late_us: Option<(u128, u128)>,
    /// Packets that could not be sent: refused by another fault's rules, or too many.
    lost: u64,
    /// Oversized packets, which passed unchanged.
    passed: u64,
}

/// `TAKEN TOUCHED SENT LEAST_US MOST_US LOST PASSED`.
impl fmt::Display for RelayCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (least, most) = self.late_us.unwrap_or_default();
        writeln!(
            f,
            "{} {} {} {least} {most} {} {}",
            self.taken, self.touched, self.sent, self.lost, self.passed
        )
    }
}

struct DelayedPacket {
    taken: Instant,
    copies: u8,
    bytes: Vec<u8>,
}

pub struct Relay {
    queue: OwnedFd,
    out: OwnedFd,
    mtu: usize,
    /// Ordered by due time, then by arrival.
    held: BTreeMap<(Instant, u64), DelayedPacket>,
    drawn: u64,
    counts: RelayCounts,
    buffer: Vec<u8>,
}

fn explain(what: &'static str) -> impl Fn(Errno) -> io::Error {
    move |errno| io::Error::new(io::Error::from(errno).kind(), format!("{what}: {errno}"))
}

fn netfilter() -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC;
    let socket = socket_with(
        AddressFamily::NETLINK,
        SocketType::RAW,
        flags,
        Some(netlink::NETFILTER),
    )?;
    bind(&socket, &SocketAddrNetlink::new(0, 0))?;
    Ok(socket)
}

/// Sends a netlink request and waits for its acknowledgement.
fn send_and_await_ack(socket: &OwnedFd, request: &[u8]) -> Result<(), Errno> {
    send(socket, request, SendFlags::empty())?;
    let give_up = Instant::now() + ANSWER_LIMIT;
    let mut buffer = vec![0; MESSAGE_BYTES];
    loop {
        if !is_readable(socket, &node::until(give_up))? {
            return Err(Errno::TIMEDOUT);
        }
        let (count, _) = recv(socket, &mut buffer[..], RecvFlags::DONTWAIT)?;
        for message in wire::read(&buffer[..count]) {
            if let NetlinkMessage::Ack(answer) = message {
                return answer;
            }
        }
    }
}

fn is_readable(socket: &OwnedFd, wait: &rustix::time::Timespec) -> Result<bool, Errno> {
    match poll(&mut [PollFd::new(socket, PollFlags::IN)], Some(wait)) {
        Ok(ready) => Ok(ready > 0),
        Err(Errno::INTR) => Ok(false),
        Err(error) => Err(error),
    }
}

impl Relay {
    /// Binds the queue, then adds the rule that feeds it to the table's chain `held`.
    pub fn open(table: &str, mtu: usize) -> io::Result<Self> {
        let out = socket_with(
            AddressFamily::INET,
            SocketType::RAW,
            SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
            Some(ipproto::RAW),
        )
        .map_err(explain("cannot open a raw socket"))?;
        let queue = netfilter().map_err(explain("cannot open a netfilter socket"))?;
        for request in wire::listen(QUEUE) {
            send_and_await_ack(&queue, &request)
                .map_err(explain("cannot bind a packet queue (nfnetlink_queue)"))?;
        }
        sockopt::set_socket_recv_buffer_size_force(&queue, BUFFER_BYTES)
            .map_err(explain("cannot enlarge the receive buffer"))?;
        sockopt::set_socket_send_buffer_size_force(&out, BUFFER_BYTES)
            .map_err(explain("cannot enlarge the send buffer"))?;
        let rule = wire::rule(table, "held", QUEUE);
        netfilter()
            .and_then(|socket| send_and_await_ack(&socket, &rule))
            .map_err(explain(
                "cannot add the queue rule (xt_NFQUEUE, nft_compat)",
            ))?;
        Ok(Self {
            queue,
            out,
            mtu,
            held: BTreeMap::new(),
            drawn: 0,
            counts: RelayCounts::default(),
            buffer: vec![0; MESSAGE_BYTES],
        })
    }

    pub fn counts(&self) -> RelayCounts {
        self.counts
    }

    /// Relays packets for the duration `time`.
    pub fn work(&mut self, shape: &Impairment, time: Duration) -> io::Result<()> {
        let end = Instant::now() + time;
        loop {
            self.send_due();
            let now = Instant::now();
            if now >= end {
                return Ok(());
            }
            let next = self
                .held
                .first_key_value()
                .map_or(end, |((due, _), _)| *due);
            if is_readable(&self.queue, &node::until(next.min(end)))? {
                self.receive(shape)?;
            }
        }
    }

    fn receive(&mut self, shape: &Impairment) -> io::Result<()> {
        let count = match recv(&self.queue, &mut self.buffer[..], RecvFlags::DONTWAIT) {
            Ok((count, _)) => count,
            // On overflow the kernel lets packets pass (fail-open).
            Err(Errno::NOBUFS | Errno::AGAIN | Errno::INTR) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        let taken = Instant::now();
        let mut verdicts = Vec::new();
        for message in wire::read(&self.buffer[..count]) {
            let NetlinkMessage::Packet { id, bytes } = message else {
                continue;
            };
            if bytes.len() > self.mtu || !is_whole(bytes) {
                self.counts.passed += 1;
                verdicts.push(wire::verdict(QUEUE, id, PacketVerdict::Accept));
                continue;
            }
            verdicts.push(wire::verdict(QUEUE, id, PacketVerdict::Drop));
            self.counts.taken += 1;
            if self.held.len() >= HELD_MAX {
                self.counts.lost += 1;
                continue;
            }
            let mut bytes = bytes.to_vec();
            let drawn = &mut self.drawn;
            let fate = shape.treat(&mut bytes, || {
                *drawn += 1;
                mix(*drawn)
            });
            self.counts.touched += u64::from(fate.touched);
            let held = DelayedPacket {
                taken,
                copies: fate.copies,
                bytes,
            };
            self.held
                .insert((taken + fate.delay, self.counts.taken), held);
        }
        for verdict in verdicts {
            send(&self.queue, &verdict, SendFlags::empty())?;
        }
        Ok(())
    }

    fn send_due(&mut self) {
        while let Some(first) = self.held.first_entry() {
            let now = Instant::now();
            if first.key().0 > now {
                return;
            }
            let held = first.remove();
            let late = now.saturating_duration_since(held.taken).as_micros();
            for _ in 0..held.copies {
                if send_one(&self.out, &held.bytes).is_err() {
                    self.counts.lost += 1;
                    continue;
                }
                self.counts.sent += 1;
                let (least, most) = self.counts.late_us.unwrap_or((late, late));
                self.counts.late_us = Some((least.min(late), most.max(late)));
            }
        }
    }
}

/// Whether the packet is complete. The kernel truncates one that does not fit in a netlink message.
fn is_whole(packet: &[u8]) -> bool {
    let length = packet.get(LENGTH).map(|two| {
        two.iter()
            .fold(0, |length, byte| length << 8 | usize::from(*byte))
    });
    packet.len() >= DESTINATION.end && length == Some(packet.len())
}

/// Sends a packet to the destination in its header.
fn send_one(out: &OwnedFd, packet: &[u8]) -> Result<(), Errno> {
    let to: [u8; 4] = packet
        .get(DESTINATION)
        .and_then(|four| four.try_into().ok())
        .ok_or(Errno::INVAL)?;
    let to = SocketAddrV4::new(Ipv4Addr::from(to), 0);
    sendto(out, packet, SendFlags::DONTWAIT, &to).map(drop)
}
