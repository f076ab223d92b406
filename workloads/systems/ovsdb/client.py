"""The workload set over OVSDB's JSON-RPC (RFC 7047)."""

import json
import socket
import sys
from contextlib import suppress
from typing import Any

Json = Any


class UnmetPrerequisite(OSError):
    """The `wait` at the head of a transaction did not hold."""


def transact(link: socket.socket, operations: list[Json]) -> Json:
    link.sendall(json.dumps({"method": "transact", "params": ["Set", *operations], "id": 0}).encode())
    text = ""
    while chunk := link.recv(1 << 20):
        text += chunk.decode()
        try:
            message, end = json.JSONDecoder().raw_decode(text)
        except json.JSONDecodeError:
            continue
        text = text[end:]
        if message.get("method") == "echo":
            link.sendall(json.dumps({"result": message["params"], "error": None, "id": message["id"]}).encode())
        elif operations[0]["op"] == "wait" and (message.get("result") or [{}])[0].get("error") == "timed out":
            raise UnmetPrerequisite(str(message))
        elif message.get("error") or any("error" in (result or {}) for result in message["result"]):
            raise OSError(str(message))
        else:
            return message["result"]
    raise OSError("the server closed the connection")


def add(link: socket.socket, element: int) -> None:
    """A server may run a transaction again after it was committed, so ovsdb(7) asks for a prerequisite."""
    where = [["value", "==", element]]
    absent = {"op": "wait", "timeout": 0, "table": "Element", "where": where, "columns": ["value"], "until": "==", "rows": []}
    # No other operation adds this element: if it is there, this one has been committed.
    with suppress(UnmetPrerequisite):
        transact(link, [absent, {"op": "insert", "table": "Element", "row": {"value": element}}])


def outcome(address: str, request: Json) -> Json:
    f, may_have_added = request["f"], False
    try:
        with socket.create_connection((address, 6641), request["timeout_ms"] / 1000) as link:
            if f == "add":
                may_have_added = True
                add(link, request["value"])
            if f != "read":
                return {"type": "ok"}
            # Any server answers a plain read from its own copy, which may be old. With a write it goes through the log.
            select = {"op": "select", "table": "Element", "where": [], "columns": ["_uuid", "value"]}
            rows = transact(link, [select, {"op": "insert", "table": "Probe", "row": {}}])[0]["rows"]
            # The rows still come from this server's copy.
            return {"type": "ok", "value": [row["value"] for row in rows], "local": True}
    except OSError as error:
        kind = "timeout" if isinstance(error, TimeoutError) else "unavailable"
        return {"type": "info" if may_have_added else "fail", "error": kind, "message": str(error)}


def main() -> None:
    facts = json.loads(input())
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **outcome(facts["address"], request)}), flush=True)


if __name__ == "__main__":
    main()
