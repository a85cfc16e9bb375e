"""Two members of a group, using confluent-kafka, one of them static: BOOTSTRAP TOPIC GROUP_PROTOCOL.

The topic has two partitions with five records each. Prints the results of the callbacks and admin calls as JSON.
"""

import json
import sys
import time

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient

bootstrap, topic, protocol = sys.argv[1:]
group = f"callbacks-{protocol}"
commits = []


def member(**config):
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": group,
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "on_commit": lambda error, offsets: commits.append(
                [error and error.name(), [[each.partition, each.offset] for each in offsets]]
            ),
            **config,
        }
    )
    consumer.subscribe([topic])
    return consumer


def until(condition, *consumers):
    """Polls until the condition holds. Returns the records as [partition, offset]."""
    read = []
    deadline = time.monotonic() + 40
    while not condition(read) and time.monotonic() < deadline:
        for consumer in consumers:
            read += [[each.partition(), each.offset()] for each in consumer.consume(10, 0.1) if not each.error()]
    return read


def owned(*consumers):
    return sorted(sorted(each.partition for each in consumer.assignment()) for consumer in consumers)


result = {}
first = member()
result["read"] = sorted(until(lambda read: len(read) == 10, first))
first.commit(asynchronous=True)
until(lambda _: len(commits) == 1, first)
first.commit(offsets=[TopicPartition(topic, 9, 5)], asynchronous=True)
until(lambda _: len(commits) == 2, first)
result["commits"] = commits

static = {"group.instance.id": "static"}
second = member(**static)
until(lambda _: owned(first, second) == [[0], [1]], first, second)
result["shared"] = owned(first, second)
before = owned(second)
second.close()
second = member(**static)
until(lambda _: owned(second) == before, first, second)
result["keptByStatic"] = owned(second) == before

admin = AdminClient({"bootstrap.servers": bootstrap})


def describe():
    described = admin.describe_consumer_groups([group])[group].result()
    return [described.state.name, described.type.name, len(described.members)]


until(lambda _: describe()[0] == "STABLE", first, second)
result["described"] = describe()
first.close()
second.close()
print(json.dumps(result))
