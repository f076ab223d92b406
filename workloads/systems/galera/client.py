"""The workloads set and append, through the socket of the node's own server."""

import json
import sys
from typing import Any

import pymysql  # type: ignore[import-untyped, import-not-found, unused-ignore]

Json = Any
# A commit with one of these errors was rolled back: it lost a conflict, or the member is not in the primary component.
DEADLOCK = 1213
NOT_READY = 1047
APPEND = "insert into lists values (%s, %s) on duplicate key update elements = concat(elements, ' ', values(elements))"


def transact(cursor: Any, steps: list[Json]) -> list[Json]:
    done = []
    for kind, key, element in steps:
        if kind == "append":
            cursor.execute(APPEND, (key, str(element)))
            done.append([kind, key, element])
        else:
            cursor.execute("select elements from lists where id = %s", (key,))
            done.append([kind, key, [int(word) for (text,) in cursor.fetchall() for word in text.split()]])
    return done


def operate(cursor: Any, f: str, value: Json) -> Json:
    if f == "txn":
        return transact(cursor, value)
    if f == "read":
        cursor.execute("select element from elements")
        return [element for (element,) in cursor.fetchall()]
    if f == "add":
        cursor.execute("insert into elements values (%s)", (value,))
    return value


def outcome(request: Json) -> Json:
    timeout_s, is_committing = request["timeout_ms"] / 1000, False
    try:
        link = pymysql.connect(unix_socket=sys.argv[1], user="root", database="test", read_timeout=timeout_s / 2)
        with link, link.cursor() as cursor:
            value = operate(cursor, request["f"], request["value"])
            is_committing = request["f"] != "read"
            link.commit()
        return {"type": "ok", "value": value, "local": True}
    except pymysql.Error as error:
        code = error.args[0]
        is_unknown = is_committing and code not in (DEADLOCK, NOT_READY)
        kind = "conflict" if code == DEADLOCK else "unavailable"
        return {"type": "info" if is_unknown else "fail", "error": kind, "message": str(error)}


def main() -> None:
    input()
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **outcome(request)}), flush=True)


if __name__ == "__main__":
    main()
