"""A client for the workload set. Replace the three functions that talk to the product."""

import json
import sys
from typing import Any


class Refused(Exception):
    """Raise it only if the operation certainly had no effect, as when no connection could be made."""


def add(address: str, element: int, timeout_s: float) -> None:
    raise NotImplementedError(f"write add() in client.py: store {element} through {address} within {timeout_s} s")


def read(address: str, timeout_s: float) -> list[int]:
    raise NotImplementedError(f"write read() in client.py: return all elements from {address} within {timeout_s} s")


def read_own_copy(address: str, timeout_s: float) -> list[int] | None:
    """Return the elements that this very server stores, without asking the leader.

    None means that the product cannot do that. Each run then warns that the replicas were not read.
    """
    return None


def outcome(address: str, request: Any) -> dict[str, object]:
    timeout_s = request["timeout_ms"] / 1000
    try:
        if request.get("final") and (copy := read_own_copy(address, timeout_s)) is not None:
            return {"type": "ok", "value": copy, "local": True}
        if request["f"] == "read":
            return {"type": "ok", "value": read(address, timeout_s)}
        if request["f"] == "add":
            add(address, request["value"], timeout_s)
        # One client gets "setup" before the load: create tables there.
        return {"type": "ok"}
    except (Refused, ConnectionRefusedError) as error:
        return {"type": "fail", "error": "refused", "message": str(error)}
    except OSError as error:
        return {"type": "info", "error": type(error).__name__, "message": str(error)}


def main() -> None:
    # Standard output belongs to the protocol. Print anything else to standard error.
    facts = json.loads(input())
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **outcome(facts["address"], request)}), flush=True)


if __name__ == "__main__":
    main()
