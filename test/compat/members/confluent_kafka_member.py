"""One member of a group, using confluent-kafka: BOOTSTRAP GROUP TOPIC CONFIG.

Prints "PARTITION OFFSET" for each record, commits its offsets, and leaves the group on SIGTERM.
"""

import json
import signal
import sys
import time

from confluent_kafka import Consumer, KafkaError

bootstrap, group, topic, config = sys.argv[1:]
stopping = False
uncommitted = False
# After a coordinator failure, librdkafka can retry an old commit after newer ones. Send one commit at a time.
committing = False


def stop(*_):
    global stopping
    stopping = True


def log(*words):
    print(time.strftime("%H:%M:%S"), *words, file=sys.stderr, flush=True)


def on_commit(error, offsets):
    """A cooperative member keeps reading during a rebalance, and its commits of the old generation are rejected (KIP-429)."""
    global committing, uncommitted
    committing = False
    if error and error.code() != KafkaError._NO_OFFSET:
        log("commit", error, offsets)
        uncommitted = True


signal.signal(signal.SIGTERM, stop)
consumer = Consumer(
    {
        "bootstrap.servers": bootstrap,
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "on_commit": on_commit,
        "error_cb": lambda error: log("error", error),
        **json.loads(config),
    }
)
consumer.subscribe(
    [topic],
    on_assign=lambda _, partitions: log("assigned", [each.partition for each in partitions]),
    on_revoke=lambda _, partitions: log("revoked", [each.partition for each in partitions]),
    on_lost=lambda _, partitions: log("lost", [each.partition for each in partitions]),
)
while not stopping:
    messages = consumer.consume(100, timeout=0.5)
    for message in messages:
        if message.error():
            log("record", message.error())
        else:
            print(message.partition(), message.offset(), flush=True)
    uncommitted = uncommitted or any(not message.error() for message in messages)
    if uncommitted and not committing:
        committing, uncommitted = True, False
        consumer.commit(asynchronous=True)
consumer.close()
