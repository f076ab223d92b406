"""The workloads register, set, append, lock, unique-ids and stream on etcd's JSON gateway. All reads are linearizable.

A member answers such a read from its own copy, once that has caught up with the leader's log.
"""

import base64
import contextlib
import itertools
import json
import select
import socket
import sys
import threading
import time
from typing import Any

Json = Any
# Answers that etcd gives before it proposes anything. Their codes are those of timeouts too.
REFUSALS = ("etcdserver: no leader", "rpc not supported for learner")
# The shortest that etcd grants with its default timers.
LEASE_S = 2
# How long an acquire waits for a lock that another client has.
LOCK_WAIT_MS = 1000
# How long a poll waits if no watch has anything.
POLL_WAIT_S = 0.05
# Which watches ask for a notice of progress. The gateway takes that request only together with the one that creates them.
ASKS_FOR_PROGRESS = itertools.cycle([False] * 6 + [True])


class NoEffect(Exception):
    """The operation certainly had no effect. The arguments are a kind and a message."""


def encode(text: object) -> str:
    return base64.b64encode(str(text).encode()).decode()


def values(answer: Json, field: str = "value") -> list[str]:
    return [base64.b64decode(item[field]).decode() for item in answer.get("kvs", [])]


class Etcd:
    def __init__(self, address: str, timeout_ms: int) -> None:
        self.address = address
        self.until = time.monotonic() + timeout_ms / 1000
        self.has_sent_a_write = False
        # Of the last read or write of keys.
        self.revision: dict[str, Json] = {}

    def call(self, path: str, request: Json, *, writes: bool) -> Json:
        body = json.dumps(request)
        head = f"POST /v3/{path} HTTP/1.0\r\nGrpc-Metadata-hasleader: true\r\nContent-Length: {len(body)}"
        with socket.create_connection((self.address, 2379), max(self.until - time.monotonic(), 0.001)) as link:
            self.has_sent_a_write |= writes
            link.sendall(f"{head}\r\n\r\n{body}".encode())
            answer = json.loads(link.makefile("rb").read().partition(b"\r\n\r\n")[2])
        if "header" in answer.get("result", answer):
            if path in ("kv/range", "kv/put", "kv/txn"):
                self.revision = {"revision": int(answer["header"]["revision"]), "wrote": writes}
            return answer
        if any(text in str(answer) for text in REFUSALS):
            raise NoEffect("refused", answer.get("message", str(answer)))
        raise OSError(answer.get("message", str(answer)))

    def put(self, key: str, value: object) -> Json:
        return self.call("kv/put", {"key": encode(key), "value": encode(value)}, writes=True)

    def put_if(self, conditions: list[Json], changes: dict[str, Json]) -> bool:
        puts = [{"requestPut": {"key": encode(key), "value": encode(value)}} for key, value in changes.items()]
        return "succeeded" in self.call("kv/txn", {"compare": conditions, "success": puts}, writes=True)

    def register(self, f: str, value: Json) -> Json:
        key = f"register/{value[0]}"
        if f == "read":
            found = values(self.call("kv/range", {"key": encode(key)}, writes=False))
            return [value[0], int(found[0]) if found else None]
        if f == "write":
            self.put(key, value[1])
        elif not self.put_if([{"key": encode(key), "target": "VALUE", "value": encode(value[1][0])}], {key: value[1][1]}):
            raise NoEffect("mismatch", "it has another value")
        return value

    def set(self, f: str, value: Json) -> Json:
        if f == "add":
            self.put(f"set/{value}", "")
            return value
        found = self.call("kv/range", {"key": encode("set/"), "range_end": encode("set0"), "keys_only": True}, writes=False)
        return [int(key.removeprefix("set/")) for key in values(found, "key")]

    def append(self, _: str, steps: Json) -> Json:
        """Reads all lists at one revision, and writes if none has changed since."""
        keys = sorted({f"list/{step[1]}" for step in steps})
        read = self.call("kv/txn", {"success": [{"requestRange": {"key": encode(key)}} for key in keys]}, writes=False)
        lists, conditions = {}, []
        for key, response in zip(keys, read["responses"]):
            found = response["response_range"]
            lists[key] = json.loads((values(found) or ["[]"])[0])
            revision = found["kvs"][0]["mod_revision"] if "kvs" in found else 0
            conditions.append({"key": encode(key), "target": "MOD", "mod_revision": revision})
        done, changes = [], {}
        for kind, number, element in steps:
            key = f"list/{number}"
            if kind == "append":
                changes[key] = lists[key] = [*lists[key], element]
            done.append([kind, number, element if kind == "append" else lists[key]])
        if changes and not self.put_if(conditions, changes):
            raise NoEffect("conflict", "a list has changed")
        return done

    def unique_ids(self, _: str, __: Json) -> Json:
        """Each write gets a revision of its own."""
        return int(self.put("id", "")["header"]["revision"])

    def stream(self, f: str, value: Json) -> Json:
        """An entry is a change of a key below stream/KEY/, and its position is the revision."""
        if f == "seek":
            return self.seek(value)
        if f == "poll":
            return poll()
        if f == "trim":
            try:
                self.call("kv/compaction", {"revision": value}, writes=True)
            except OSError as error:
                if "required revision has been compacted" in str(error):
                    raise NoEffect("trimmed", str(error)) from error
                raise
            return value
        changes = [
            {"requestDeleteRange": {"key": encode(f"stream/{key}/{sent['delete']}")}}
            if isinstance(sent, dict)
            else {"requestPut": {"key": encode(f"stream/{key}/{sent}")}}
            for _, key, sent in value
        ]
        answer = self.call("kv/txn", {"success": changes}, writes=True)
        if "deleted" not in answer["responses"][0].get("response_delete_range", {"deleted": 1}):
            raise NoEffect("absent", "there is no such key to delete")
        return [["send", key, [int(answer["header"]["revision"]), sent]] for _, key, sent in value]

    def seek(self, starts: dict[str, int | None]) -> Json:
        while WATCHES:
            WATCHES.popitem()[1].link.close()
        for key, start in starts.items():
            WATCHES[key] = Watch(self.address, key, start, self.until)
        return {key: watch.start for key, watch in WATCHES.items()}

    def lock(self, f: str, number: Json) -> Json:
        if f == "acquire":
            self.acquire(number)
        elif lease := LEASES.pop(number, None):
            lease.is_dropped.set()
            # From here on the lock is given up, whatever etcd answers.
            self.has_sent_a_write = True
            try:
                self.call("lock/unlock", {"key": lease.key}, writes=True)
            except NoEffect as error:
                raise OSError(error.args[1]) from error
        return number

    def acquire(self, number: int) -> None:
        lease = Lease(self.address, self.call("lease/grant", {"TTL": LEASE_S}, writes=False)["ID"])
        request = {"name": encode(f"lock/{number}"), "lease": lease.id}
        try:
            # If this fails, the lease runs out, and the client never acts as the holder.
            lease.key = Etcd(self.address, LOCK_WAIT_MS).call("lock/lock", request, writes=False)["key"]
            LEASES[number] = lease
        except TimeoutError as error:
            lease.is_dropped.set()
            # That also ends the wait, and shows that the cluster commits.
            self.call("lease/revoke", {"ID": lease.id}, writes=False)
            raise NoEffect("held", "another client has the lock") from error
        finally:
            if number not in LEASES:
                lease.is_dropped.set()


class Lease:
    """A lease that a thread renews, as etcd's own library does, until it is dropped."""

    def __init__(self, address: str, lease_id: str) -> None:
        self.id = lease_id
        self.key = ""
        self.is_dropped = threading.Event()
        threading.Thread(target=self.renew, args=(address,), daemon=True).start()

    def renew(self, address: str) -> None:
        while not self.is_dropped.wait(LEASE_S / 5):
            with contextlib.suppress(NoEffect, OSError, json.JSONDecodeError):
                Etcd(address, LEASE_S * 1000 // 2).call("lease/keepalive", {"ID": self.id}, writes=False)


# By the number of the lock that this client holds with it.
LEASES: dict[int, Lease] = {}


class Watch:
    """A watch on a connection of its own. It is read only during a poll, so a slow reader holds the server up."""

    def __init__(self, address: str, key: str, start: int | None, until: float) -> None:
        request = {"key": encode(f"stream/{key}/"), "range_end": encode(f"stream/{key}0"), "progress_notify": True}
        body = json.dumps({"create_request": {**request, "start_revision": start or 0}})
        if next(ASKS_FOR_PROGRESS):
            body += json.dumps({"progress_request": {}})
        self.link = socket.create_connection((address, 2379), max(until - time.monotonic(), 0.001))
        self.link.sendall(f"POST /v3/watch HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        self.unread = b""
        while b"\n" not in self.unread.partition(b"\r\n\r\n")[2]:
            self.receive()
        created, _, self.unread = self.unread.partition(b"\r\n\r\n")[2].partition(b"\n")
        self.start = start or int(result_of(created)["header"]["revision"]) + 1

    def receive(self) -> None:
        received = self.link.recv(1 << 20)
        if not received:
            raise OSError("the server closed the watch")
        self.unread += received

    def take(self) -> tuple[list[Json], int | None]:
        """The entries that have arrived, up to the first notice of progress, and that notice."""
        entries: list[Json] = []
        while b"\n" in self.unread:
            line, _, self.unread = self.unread.partition(b"\n")
            result = result_of(line)
            if "events" not in result:
                return entries, int(result["header"]["revision"])
            for event in result["events"]:
                name = base64.b64decode(event["kv"]["key"]).decode().split("/", 2)[2]
                entries.append([int(event["kv"]["mod_revision"]), {"delete": name} if event.get("type") == "DELETE" else name])
        return entries, None


def result_of(line: bytes) -> Json:
    answer = json.loads(line)
    result = answer.get("result", {"canceled": True})
    if "compact_revision" in result:
        raise NoEffect("trimmed", f"the revisions before {result['compact_revision']} are compacted")
    if result.get("canceled"):
        raise OSError(str(answer))
    return result


# By their keys.
WATCHES: dict[str, Watch] = {}


def poll() -> Json:
    has_unread = any(b"\n" in watch.unread for watch in WATCHES.values())
    ready = select.select([watch.link for watch in WATCHES.values()], [], [], 0 if has_unread else POLL_WAIT_S)[0]
    entries, notices = {}, {}
    for key, watch in WATCHES.items():
        if watch.link in ready:
            watch.receive()
        entries[key], notice = watch.take()
        if notice is not None:
            notices[key] = notice
    return [["poll", entries, notices]]


def outcome(facts: Json, request: Json) -> Json:
    if request["f"] == "setup":
        return {"type": "ok"}
    etcd = Etcd(facts["address"], request["timeout_ms"])
    try:
        operate = getattr(etcd, facts["workload"].replace("-", "_"))
        return {"type": "ok", "value": operate(request["f"], request["value"]), "local": True, **etcd.revision}
    except NoEffect as error:
        return {"type": "fail", "error": error.args[0], "message": error.args[1]}
    except (OSError, json.JSONDecodeError) as error:
        kind = "timeout" if isinstance(error, TimeoutError) else "unavailable"
        return {"type": "info" if etcd.has_sent_a_write else "fail", "error": kind, "message": str(error)}


def main() -> None:
    facts = json.loads(input())
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **outcome(facts, request)}), flush=True)


if __name__ == "__main__":
    main()
