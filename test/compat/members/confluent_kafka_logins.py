"""Produces and consumes with confluent-kafka over TLS, with each SASL mechanism: BOOTSTRAP CA_FILE TOKEN.

Prints as JSON the mechanisms that worked.
"""

import json
import sys
import time

from confluent_kafka import Consumer, Producer

bootstrap, ca_file, token = sys.argv[1:]
password = {"sasl.username": "alice", "sasl.password": "secret"}
logins = {
    "PLAIN": password,
    "SCRAM-SHA-256": password,
    "SCRAM-SHA-512": password,
    "OAUTHBEARER": {"oauth_cb": lambda _: (token, time.time() + 3600)},
}


def works(mechanism, login):
    config = {
        "bootstrap.servers": bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": ca_file,
        "sasl.mechanisms": mechanism,
        **login,
    }
    producer = Producer(config)
    producer.produce("orders", mechanism)
    if producer.flush(30) > 0:
        return False
    consumer = Consumer({**config, "group.id": mechanism, "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    deadline = time.monotonic() + 30
    value = None
    while value != mechanism.encode() and time.monotonic() < deadline:
        record = consumer.poll(1)
        value = record and record.value()
    consumer.close()
    return value == mechanism.encode()


print(json.dumps([mechanism for mechanism, login in logins.items() if works(mechanism, login)]))
