"""Prints the peers of the meta group as a JSON array.

    peers.py NODES leader ADDRESS    as the leader at that address has them
    peers.py NODES file PATH         as a peers.idx has them

Both give ids. An id is a digest of a server's name, which is NODE-LIFE for one of the comma list NODES.
"""

import hashlib
import json
import socket
import struct
import sys

DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
ID_BYTES = 8
LIVES = 10_000


def peer_id(name: str) -> str:
    return "".join(DIGITS[byte % len(DIGITS)] for byte in hashlib.sha256(name.encode()).digest()[:ID_BYTES])


def node_of(peer: str, nodes: list[str]) -> str | None:
    return next((node for life in range(LIVES) for node in nodes if peer_id(f"{node}-{life}") == peer), None)


def of_leader(address: str) -> list[str]:
    with socket.create_connection((address, 8222)) as link:
        link.sendall(b"GET /jsz HTTP/1.0\r\n\r\n")
        group = json.loads(link.makefile("rb").read().partition(b"\r\n\r\n")[2]).get("meta_cluster", {})
    leader = peer_id(group.get("leader", ""))
    others = [replica["peer"] for replica in group.get("replicas", [])]
    # A follower lists nothing, or itself.
    if not others or group["leader"] != own_name(address):
        sys.exit("it does not lead")
    return [leader, *others]


def own_name(address: str) -> str:
    with socket.create_connection((address, 4222)) as link:
        return str(json.loads(link.makefile("rb").readline().removeprefix(b"INFO "))["server_name"])


def of_file(path: str) -> list[str]:
    with open(path, "rb") as file:
        data = file.read()
    _, count = struct.unpack_from("<II", data)
    return [data[at : at + ID_BYTES].decode() for at in range(8, 8 + count * ID_BYTES, ID_BYTES)]


def main() -> None:
    nodes, how, where = sys.argv[1:]
    peers = of_leader(where) if how == "leader" else of_file(where)
    print(json.dumps([{"id": peer, "name": node_of(peer, nodes.split(","))} for peer in peers]))


if __name__ == "__main__":
    main()
