"""Keeps 100 keyed records of 200 bytes in flight through librdkafka, like 100 callers that each await a send.

Usage: callers.py BOOTSTRAP TOPIC SECONDS SETTINGS, where SETTINGS is a JSON object of producer properties.
Prints "warm" after two seconds, and then the number of records in SECONDS more.
"""
import json
import sys
import time

from confluent_kafka import KafkaException, Producer

bootstrap, topic, seconds, settings = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "acks": "all", **json.loads(settings)})
value = b"x" * 200
sent = 0


def send(error=None, _record=None):
    global sent
    if error:
        raise KafkaException(error)
    sent += 1
    producer.produce(topic, value, f"user-{sent}", on_delivery=send)


def run(duration):
    before, end = sent, time.monotonic() + duration
    while time.monotonic() < end:
        producer.poll(0.01)
    return sent - before


for _ in range(100):
    send()
while sent < 1000:
    producer.poll(0.01)
run(2)
print("warm", flush=True)
print(run(float(seconds)), flush=True)
