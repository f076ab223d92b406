"""The workloads set and counter, on the primary that Sentinel names. The node's own Sentinel is asked first.

A final read goes to the node's own server, which may be a replica.
"""

import json
import sys
from typing import Any

import redis  # type: ignore[import-not-found, unused-ignore]

Json = Any
# The library would send an add again after a lost answer.
ONCE = {"retry": redis.retry.Retry(redis.backoff.NoBackoff(), 0)}


def connect(facts: Json, timeout_s: float) -> Any:
    others = [node["address"] for node in facts["nodes"] if node["address"] != facts["address"]]
    sentinels = redis.Sentinel(
        [(address, 26379) for address in [facts["address"], *others]],
        sentinel_kwargs={"socket_timeout": timeout_s / 4 / len(facts["nodes"]), **ONCE},
    )
    return sentinels.master_for("harness", socket_timeout=timeout_s / 3, **ONCE)


def perform(server: Any, workload: str, f: str, value: Json) -> Json:
    match workload, f:
        case "set", "add":
            server.sadd("set", value)
        case "set", "read":
            return [int(element) for element in server.smembers("set")]
        case "counter", "add":
            server.incrby("counter", value)
        case "counter", "read":
            return int(server.get("counter") or 0)
    return value


def read_own_copy(facts: Json, request: Json) -> Json:
    try:
        with redis.Redis(facts["address"], socket_timeout=request["timeout_ms"] / 1000 / 3, **ONCE) as server:
            return {"type": "ok", "value": perform(server, facts["workload"], "read", None), "local": True}
    except redis.RedisError as error:
        return {"type": "fail", "error": "unavailable", "message": str(error)[:200]}


def outcome(primary: Any, workload: str, request: Json) -> Json:
    may_have_added = False
    try:
        # Sentinel may still name a server that has become a replica.
        if primary.role()[0] != b"master":
            raise redis.ConnectionError("the server is no primary")
        may_have_added = request["f"] == "add"
        return {"type": "ok", "value": perform(primary, workload, request["f"], request["value"])}
    except redis.RedisError as error:
        primary.connection_pool.disconnect()
        is_unknown = may_have_added and not isinstance(error, redis.ResponseError)
        kind = "timeout" if isinstance(error, redis.TimeoutError) else "unavailable"
        return {"type": "info" if is_unknown else "fail", "error": kind, "message": str(error)[:200]}


def main() -> None:
    facts, primary = json.loads(input()), None
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        primary = primary or connect(facts, request["timeout_ms"] / 1000)
        answer = read_own_copy(facts, request) if request.get("final") else outcome(primary, facts["workload"], request)
        print(json.dumps({"id": request["id"], **answer}), flush=True)


if __name__ == "__main__":
    main()
