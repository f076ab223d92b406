"""The workloads register, set, append, lock and unique-ids on etcd's JSON gateway. All reads are linearizable.

A member answers such a read from its own copy, once that has caught up with the leader's log.
"""

import base64
import contextlib
import json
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

    def call(self, path: str, request: Json, *, writes: bool) -> Json:
        body = json.dumps(request)
        head = f"POST /v3/{path} HTTP/1.0\r\nGrpc-Metadata-hasleader: true\r\nContent-Length: {len(body)}"
        with socket.create_connection((self.address, 2379), max(self.until - time.monotonic(), 0.001)) as link:
            self.has_sent_a_write |= writes
            link.sendall(f"{head}\r\n\r\n{body}".encode())
            answer = json.loads(link.makefile("rb").read().partition(b"\r\n\r\n")[2])
        if "header" in answer.get("result", answer):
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


def outcome(facts: Json, request: Json) -> Json:
    if request["f"] == "setup":
        return {"type": "ok"}
    etcd = Etcd(facts["address"], request["timeout_ms"])
    try:
        operate = getattr(etcd, facts["workload"].replace("-", "_"))
        return {"type": "ok", "value": operate(request["f"], request["value"]), "local": True}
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
