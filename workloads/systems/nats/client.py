"""The workloads set and stream on JetStream with three replicas, and two commands.

    client.py write ADDRESS                        publishes to a stream of its own
    client.py request ADDRESS USER SUBJECT JSON    prints the answer, and fails if that is an error
"""

import json
import os
import socket
import sys
import time
from typing import Any

Json = Any
# The cluster puts a consumer on a replica that it draws at random.
PLACEMENT_TRIES = 40
CONSUMER = {"ack_policy": "none", "mem_storage": True, "num_replicas": 1}
# A reader's consumer outlives a pause of a minute.
INACTIVE_NS = 60 * 10**9
MESSAGES_PER_POLL = 500
STREAM_NOT_FOUND = 10059


class MissingError(OSError):
    """The cluster says that it has no such stream."""


class Nats:
    def __init__(self, address: str, user: str, timeout_s: float) -> None:
        self.until = time.monotonic() + timeout_s
        self.link = socket.create_connection((address, 4222), timeout_s)
        self.link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.lines = self.link.makefile("rb")
        # The first line is INFO with a JSON object.
        self.server = json.loads(self.lines.readline().removeprefix(b"INFO"))["server_name"]
        self.inbox = f"inbox.{os.urandom(8).hex()}"
        hello = json.dumps({"user": user, "pass": user, "verbose": False})
        self.link.sendall(f"CONNECT {hello}\r\nSUB {self.inbox}.answer 1\r\nSUB {self.inbox}.data 2\r\n".encode())

    def message(self) -> tuple[list[str], bytes]:
        """The words of the next MSG line, and its payload."""
        while True:
            self.link.settimeout(max(self.until - time.monotonic(), 0.001))
            words = self.lines.readline().decode().split()
            if not words or words[0] == "-ERR":
                raise OSError(" ".join(words) or "the server closed the connection")
            if words[0] == "MSG":
                return words, self.lines.read(int(words[-1]) + 2)[:-2]
            if words[0] == "PING":
                self.link.sendall(b"PONG\r\n")

    def send(self, subject: str, body: Json) -> None:
        text = "" if body is None else json.dumps(body)
        self.link.sendall(f"PUB {subject} {self.inbox}.answer {len(text)}\r\n{text}\r\n".encode())

    def request(self, subject: str, body: Json) -> Json:
        self.send(subject, body)
        return checked(self.message()[1])

    def create(self, stream: str, subject: str = "") -> None:
        self.request(f"$JS.API.STREAM.CREATE.{stream}", {"name": stream, "subjects": [subject or stream], "num_replicas": 3})

    def read(self, stream: str) -> list[Json]:
        """Takes the last sequence number from the stream's leader, and has all messages up to it delivered."""
        info = self.request(f"$JS.API.STREAM.INFO.{stream}", None)
        # Without a leader any replica answers, from its own copy.
        if not info.get("cluster", {}).get("leader"):
            raise OSError("the stream has no leader")
        last = info["state"]["last_seq"]
        config = {"deliver_subject": f"{self.inbox}.data", **CONSUMER}
        found: dict[int, Json] = {}
        if last:
            self.send(f"$JS.API.CONSUMER.CREATE.{stream}", {"stream_name": stream, "config": config})
        delivered = 0
        while last and last not in found:
            words, payload = self.message()
            if words[2] == "1":
                checked(payload)
                continue
            # The reply subject ends with: sequence in the stream, in the consumer, time, pending.
            in_stream, in_consumer = map(int, words[3].split(".")[-4:-2])
            delivered += 1
            if in_consumer != delivered:
                raise OSError("a message was dropped on its way")
            found[in_stream] = json.loads(payload)
        return list(found.values())

    def has_replica(self, stream: str) -> bool:
        cluster = self.request(f"$JS.API.STREAM.INFO.{stream}", None).get("cluster", {})
        if not cluster.get("leader"):
            raise OSError("the stream has no leader")
        return self.server in [cluster["leader"], *(replica["name"] for replica in cluster.get("replicas", []))]

    def consumer_on_own_server(self, stream: str, configs: list[Json]) -> Json:
        for config in configs:
            consumer = self.request(f"$JS.API.CONSUMER.CREATE.{stream}", {"stream_name": stream, "config": config})
            if consumer.get("cluster", {}).get("leader") == self.server:
                return consumer
            self.request(f"$JS.API.CONSUMER.DELETE.{stream}.{consumer['name']}", None)
        raise OSError(f"none of {PLACEMENT_TRIES} consumers was put on {self.server}")

    def read_own_copy(self, stream: str) -> list[Json]:
        """A consumer delivers the messages of the replica that it runs on."""
        # It delivers nothing until its subject has a subscriber.
        configs = [{"deliver_subject": f"{self.inbox}.copy{attempt}", **CONSUMER} for attempt in range(PLACEMENT_TRIES)]
        consumer = self.consumer_on_own_server(stream, configs)
        self.link.sendall(f"SUB {consumer['config']['deliver_subject']} 3\r\n".encode())
        found: list[Json] = []
        pending = consumer["num_pending"]
        while pending:
            words, payload = self.message()
            in_consumer, _, pending = map(int, words[3].split(".")[-3:])
            found.append(json.loads(payload))
            if in_consumer != len(found):
                raise OSError("a message was dropped on its way")
        return found


class Reader:
    """Follows each key of the stream by a pull consumer. All share a connection, which lasts until the next seek."""

    def __init__(self, nats: Nats, starts: dict[str, int | None], *, is_final: bool) -> None:
        self.nats = nats
        self.is_local = is_final and nats.has_replica("stream")
        self.starts: dict[str, int] = {}
        self.consumers: dict[str, str] = {}
        self.delivered = dict.fromkeys(starts, 0)
        # A server that restarts makes its consumers anew. With the policy "new", they would then begin at a later end.
        end = None if all(starts.values()) else nats.request("$JS.API.STREAM.INFO.stream", None)["state"]["last_seq"] + 1
        for key, start in starts.items():
            policy = {"deliver_policy": "by_start_sequence", "opt_start_seq": start or end}
            config = {"filter_subject": f"stream.{key}", "inactive_threshold": INACTIVE_NS, **policy, **CONSUMER}
            if self.is_local:
                consumer = nats.consumer_on_own_server("stream", [config] * PLACEMENT_TRIES)
            else:
                consumer = nats.request("$JS.API.CONSUMER.CREATE.stream", {"stream_name": "stream", "config": config})
            self.consumers[key] = consumer["name"]
            # A replica that lags begins at its own end.
            self.starts[key] = consumer["delivered"]["stream_seq"] + 1

    def poll(self, key: str) -> list[Json]:
        self.nats.send(f"$JS.API.CONSUMER.MSG.NEXT.stream.{self.consumers[key]}", {"batch": MESSAGES_PER_POLL, "no_wait": True})
        entries: list[Json] = []
        while len(entries) < MESSAGES_PER_POLL:
            words, payload = self.nats.message()
            # A message without a payload says that there are no more.
            if not payload:
                break
            in_stream, in_consumer = map(int, words[3].split(".")[-4:-2])
            self.delivered[key] += 1
            if words[1] != f"stream.{key}" or in_consumer != self.delivered[key]:
                raise OSError("a message was dropped or delayed on its way")
            entries.append([in_stream, json.loads(payload)])
        return entries


# At most one.
READERS: list[Reader] = []


def follow(address: str, request: Json) -> Json:
    timeout_s = request["timeout_ms"] / 1000
    if request["f"] == "seek":
        while READERS:
            old = READERS.pop().nats
            old.lines.close()
            old.link.close()
        READERS.append(Reader(Nats(address, "app", timeout_s), request["value"], is_final=request.get("final", False)))
        return READERS[0].starts
    reader = READERS[0]
    reader.nats.until = time.monotonic() + timeout_s
    return [["poll", {key: reader.poll(key) for key in reader.consumers}]]


def checked(payload: bytes) -> Json:
    answer = json.loads(payload)
    if "error" in answer:
        kind = MissingError if answer["error"].get("err_code") == STREAM_NOT_FOUND else OSError
        raise kind(str(answer["error"]))
    return answer


def outcome(facts: Json, request: Json) -> Json:
    f, may_have_added = request["f"], False
    try:
        if f in ("seek", "poll"):
            return {"type": "ok", "value": follow(facts["address"], request), "local": READERS[0].is_local}
        nats = Nats(facts["address"], "app", request["timeout_ms"] / 1000)
        with nats.link, nats.lines:
            if f == "read" and request.get("final") and nats.has_replica("set"):
                return {"type": "ok", "value": nats.read_own_copy("set"), "local": True}
            if f == "read":
                return {"type": "ok", "value": nats.read("set")}
            if f == "setup":
                nats.create(facts["workload"], "stream.*" if facts["workload"] == "stream" else "")
                return {"type": "ok"}
            may_have_added = True
            if f == "send":
                sent = [["send", key, [nats.request(f"stream.{key}", value)["seq"], value]] for _, key, value in request["value"]]
                return {"type": "ok", "value": sent}
            if f == "trim":
                nats.request("$JS.API.STREAM.PURGE.stream", {"seq": request["value"]})
            else:
                nats.request("set", request["value"])
            return {"type": "ok"}
    except (OSError, json.JSONDecodeError) as error:
        kind = "timeout" if isinstance(error, TimeoutError) else "missing" if isinstance(error, MissingError) else "unavailable"
        return {"type": "info" if may_have_added else "fail", "error": kind, "message": str(error)}


def serve() -> None:
    facts = json.loads(input())
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **outcome(facts, request)}), flush=True)


def main() -> None:
    try:
        match sys.argv[1:]:
            case ["write", address]:
                nats = Nats(address, "app", 2)
                nats.create("probe")
                nats.request("probe", 1)
            case ["request", address, user, subject, body]:
                print(Nats(address, user, 5).request(subject, json.loads(body)))
            case _:
                serve()
    except (OSError, json.JSONDecodeError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
