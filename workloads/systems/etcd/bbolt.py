"""Prints the bucket `members` of etcd's bbolt file as a JSON array. It takes no lock, so etcd may run."""

import os
import struct
import sys
from collections.abc import Iterator

HEADER = struct.Struct("<QHHI")  # page id, flags, number of elements, further pages
META = struct.Struct("<16x8xI4xQ24xQ")  # page size, root page, transaction
BRANCH = 1
TRIES = 20


def newest_meta(file: int) -> tuple[int, int, int]:
    first = META.unpack(os.pread(file, META.size, 0))
    second = META.unpack(os.pread(file, META.size, first[0]))
    return max(first, second, key=lambda meta: meta[2])


def read_page(file: int, size: int, number: int) -> bytes:
    further = HEADER.unpack(os.pread(file, HEADER.size, number * size))[3]
    return os.pread(file, size * (1 + further), number * size)


def items(file: int, size: int, page: bytes) -> Iterator[tuple[bytes, bytes]]:
    _, flags, count, _ = HEADER.unpack_from(page)
    for at in range(HEADER.size, HEADER.size + 16 * count, 16):
        if flags & BRANCH:
            (child,) = struct.unpack_from("<8xQ", page, at)
            yield from items(file, size, read_page(file, size, child))
        else:
            offset, key_bytes, value_bytes = struct.unpack_from("<4xIII", page, at)
            value_at = at + offset + key_bytes
            yield page[at + offset : value_at], page[value_at : value_at + value_bytes]


def members(file: int, size: int, root: int) -> list[bytes]:
    bucket = dict(items(file, size, read_page(file, size, root)))[b"members"]
    (page,) = struct.unpack_from("<Q", bucket)
    # A small bucket has its page inline.
    return [value for _, value in items(file, size, read_page(file, size, page) if page else bucket[16:])]


def main() -> None:
    file = os.open(sys.argv[1], os.O_RDONLY)
    for _ in range(TRIES):
        meta = newest_meta(file)
        found = members(file, *meta[:2])
        # A later transaction may have reused the pages.
        if newest_meta(file) == meta:
            print("[" + b",".join(found).decode() + "]")
            return
    sys.exit("the file keeps changing")


if __name__ == "__main__":
    main()
