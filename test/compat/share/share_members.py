"""Share consumers that follow the commands of share-members.ts. Each input line gets one line of JSON."""
import itertools
import json
import sys

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

consumers, polled = {}, {}


def join(member, topic, *settings):
    consumers[member] = ShareConsumer(dict(setting.split("=") for setting in settings), log_level=3)
    consumers[member].subscribe([topic])


def poll(member):
    polled[member] = consumers[member].poll(0.05)
    for message in polled[member]:
        if message.error():
            raise KafkaException(message.error())
    return [{"value": each.value().decode(), "count": each.delivery_count()} for each in polled[member]]


def commit(member, *types):
    for message, name in zip(polled[member], itertools.cycle(types)):
        consumers[member].acknowledge(message, AcknowledgeType[name])
    return [error.args[0].name() for error in consumers[member].commit_sync().values() if error]


def close(member):
    consumers.pop(member).close()


for line in sys.stdin:
    command, *args = line.split()
    try:
        result = {"join": join, "poll": poll, "commit": commit, "close": close}[command](*args) or []
    except KafkaException as error:
        result = str(error)
    print(json.dumps(result), flush=True)
