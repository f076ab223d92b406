"""The workloads register, set and append on etcd's JSON gateway. All reads are linearizable.

A member answers such a read from its own copy, once that has caught up with the leader's log.
"""

import base64
import json
import socket
import sys
import time
from typing import Any

Json = Any
# Answers that etcd gives before it proposes anything. Their codes are those of timeouts too.
REFUSALS = ("etcdserver: no leader", "rpc not supported for learner")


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
        head = f"POST /v3/kv/{path} HTTP/1.0\r\nGrpc-Metadata-hasleader: true\r\nContent-Length: {len(body)}"
        with socket.create_connection((self.address, 2379), max(self.until - time.monotonic(), 0.001)) as link:
            self.has_sent_a_write |= writes
            link.sendall(f"{head}\r\n\r\n{body}".encode())
            answer = json.loads(link.makefile("rb").read().partition(b"\r\n\r\n")[2])
        if "header" in answer:
            return answer
        if any(text in str(answer) for text in REFUSALS):
            raise NoEffect("refused", answer.get("message", str(answer)))
        raise OSError(answer.get("message", str(answer)))

    def put(self, key: str, value: object) -> None:
        self.call("put", {"key": encode(key), "value": encode(value)}, writes=True)

    def put_if(self, conditions: list[Json], changes: dict[str, Json]) -> bool:
        puts = [{"requestPut": {"key": encode(key), "value": encode(value)}} for key, value in changes.items()]
        return "succeeded" in self.call("txn", {"compare": conditions, "success": puts}, writes=True)

    def register(self, f: str, value: Json) -> Json:
        key = f"register/{value[0]}"
        if f == "read":
            found = values(self.call("range", {"key": encode(key)}, writes=False))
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
        found = self.call("range", {"key": encode("set/"), "range_end": encode("set0"), "keys_only": True}, writes=False)
        return [int(key.removeprefix("set/")) for key in values(found, "key")]

    def append(self, _: str, steps: Json) -> Json:
        """Reads all lists at one revision, and writes if none has changed since."""
        keys = sorted({f"list/{step[1]}" for step in steps})
        read = self.call("txn", {"success": [{"requestRange": {"key": encode(key)}} for key in keys]}, writes=False)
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


def outcome(facts: Json, request: Json) -> Json:
    if request["f"] == "setup":
        return {"type": "ok"}
    etcd = Etcd(facts["address"], request["timeout_ms"])
    try:
        return {"type": "ok", "value": getattr(etcd, facts["workload"])(request["f"], request["value"]), "local": True}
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
