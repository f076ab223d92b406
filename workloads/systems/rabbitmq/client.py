"""The workload queue, with pika, on the broker of this node. With an argument: `declare` the queue, or try a `write`."""

import json
import os
import signal
import sys
from contextlib import suppress
from typing import Any

import pika  # type: ignore[import-untyped, import-not-found, unused-ignore]

Json = Any
QUEUE = "harness"
PROBE = b"probe"
# How long the queue keeps a message for a consumer whose node is gone. The default of 60 s would outlast the drain,
# which ends after the settle time, and the message would count as lost.
DISCONNECTED_TIMEOUT_MS = 1000


class Expired(BaseException):
    """No Exception, which pika would catch."""


def expire(*_: object) -> None:
    raise Expired


def connect(confirms: bool) -> Any:
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", heartbeat=0)).channel()
    if confirms:
        channel.confirm_delivery()
    return channel


def publish(channel: Any, body: bytes) -> None:
    # Without `mandatory`, a broker that lacks the queue drops the message and confirms it.
    channel.basic_publish("", QUEUE, body, pika.BasicProperties(delivery_mode=2), mandatory=True)


class Client:
    def __init__(self, confirms: bool) -> None:
        self.confirms = confirms
        self.channel: Any = None
        # The answer, if the operation ended at this moment.
        self.outcome: Json = None

    def perform(self, f: str, value: Json) -> None:
        if self.channel is None:
            self.channel = connect(self.confirms)
            self.channel.queue_declare(QUEUE, passive=True)
        if f == "dequeue":
            return self.dequeue()
        if f == "enqueue":
            self.outcome = {"type": "info"}
            publish(self.channel, str(value).encode())
        self.outcome = {"type": "ok"}

    def dequeue(self) -> None:
        """Is never indeterminate: the broker must deliver a message again until it is acknowledged."""
        body = PROBE
        while body == PROBE:
            delivery, _, body = self.channel.basic_get(QUEUE)
            if delivery is None:
                self.outcome = {"type": "fail", "error": "empty"}
                return
            if body != PROBE:
                self.outcome = {"type": "ok", "value": int(body)}
            self.channel.basic_ack(delivery.delivery_tag)

    def answer(self, request: Json) -> Json:
        self.outcome = {"type": "fail"}
        try:
            try:
                signal.setitimer(signal.ITIMER_REAL, request["timeout_ms"] / 1000)
                self.perform(request["f"], request["value"])
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)
        except (Expired, OSError, pika.exceptions.AMQPError) as error:
            self.disconnect()
            return {"error": "timeout" if isinstance(error, Expired) else "unavailable", "message": repr(error), **self.outcome}
        return self.outcome

    def disconnect(self) -> None:
        """Frees the messages that the channel holds. pika's `close` would wait for the broker."""
        with suppress(AttributeError, OSError):
            self.channel.connection._impl._transport._sock.close()
        self.channel = None


def serve() -> None:
    confirms = json.loads(input())["options"]["confirms"]
    if confirms not in ("true", "false"):
        print(f"confirms is {confirms}; write true or false")
        return
    client = Client(confirms == "true")
    signal.signal(signal.SIGALRM, expire)
    print(json.dumps({"protocol": 1}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **client.answer(request)}), flush=True)


def command(name: str) -> None:
    channel = connect(confirms=True)
    if name == "declare":
        arguments = {
            "x-queue-type": "quorum",
            "x-quorum-initial-group-size": 99,
            # By default, a message is dropped after 20 deliveries.
            "x-delivery-limit": -1,
            "x-consumer-disconnected-timeout": DISCONNECTED_TIMEOUT_MS,
        }
        channel.queue_declare(QUEUE, durable=True, arguments=arguments)
    else:
        # A write to each raft group: the queue's, and that of the cluster's metadata.
        publish(channel, PROBE)
        channel.exchange_declare(os.urandom(8).hex(), durable=True)
    channel.connection.close()


if __name__ == "__main__":
    try:
        command(sys.argv[1]) if sys.argv[1:] else serve()
    except pika.exceptions.AMQPError as failure:
        sys.exit(repr(failure))
