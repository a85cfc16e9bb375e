"""One member of a group, using kafka-python: BOOTSTRAP GROUP TOPIC CONFIG.

Prints "PARTITION OFFSET" for each record, commits its offsets, and leaves the group on SIGTERM.
"""

import json
import logging
import signal
import sys

from kafka import KafkaConsumer

bootstrap, group, topic, config = sys.argv[1:]
stopping = False


def stop(*_):
    global stopping
    stopping = True


signal.signal(signal.SIGTERM, stop)
logging.basicConfig(level=logging.INFO, stream=sys.stderr, format="%(asctime)s %(levelname)s %(name)s %(message)s")
consumer = KafkaConsumer(
    topic,
    bootstrap_servers=bootstrap.split(","),
    group_id=group,
    auto_offset_reset="earliest",
    auto_commit_interval_ms=200,
    **json.loads(config),
)
while not stopping:
    for records in consumer.poll(timeout_ms=1000).values():
        for record in records:
            print(record.partition, record.offset, flush=True)
consumer.close()
