"""Keeps its data in the working folder. Each bug acts on the first write."""

import fcntl
import json
import sys
import time

FACTS = json.loads(input())
BUG = FACTS["options"]["bug"]


def answer(data, f, value):
    if f == "setup":
        data.clear()
        data.update(items=[])
    elif f in ("enqueue", "add"):
        copies = 1 if "first" in data else {"lose": 0, "late": 0, "unsure": 0, "twice": 2}.get(BUG, 1)
        data.setdefault("first", value)
        data["items"] += [value] * copies
        data["written"] = time.monotonic()
    elif f == "read":
        is_stale = BUG == "stale" and data["items"] and data.setdefault("stale", [True])
        return {"value": 0 if is_stale and is_stale.pop() else sum(data["items"])}
    elif BUG == "unsure" and "first" in data and data.setdefault("unsure", [True]):
        data["unsure"].pop()
        return {"type": "info"}
    elif BUG == "endless":
        return {"value": time.time_ns() // 1000}
    elif data["items"]:
        return {"value": data["items"].pop(0)}
    elif BUG == "late" and "first" in data and time.monotonic() > data["written"] + 1:
        return {"value": data.pop("first")}
    else:
        return {"type": "fail", "error": "unavailable" if BUG == "never-empty" else "empty"}
    return {}


def own_copy(data):
    """The replica on n3 lacks the first add, for a second or for good."""
    is_early = time.monotonic() < data.setdefault("first final read", time.monotonic()) + 1
    is_behind = FACTS["node"] == "n3" and (BUG == "replica-lacks" or is_early)
    return {"value": sum(data["items"][1:] if is_behind else data["items"]), "local": True}


print('{"protocol":1}', flush=True)
for line in sys.stdin:
    request = json.loads(line)
    with open("planted.json", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        stored = json.loads(file.read() or "{}")
        if request.get("final") and BUG.startswith("replica-"):
            reply = own_copy(stored)
        else:
            reply = answer(stored, request["f"], request["value"])
        file.truncate(0)
        json.dump(stored, file)
    print(json.dumps({"id": request["id"], "type": "ok", **reply}), flush=True)
