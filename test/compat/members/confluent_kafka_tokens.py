"""Produces ten records a second for some seconds, authenticating with tokens. Prints the errors."""

import base64
import json
import sys
import time
import urllib.request

from confluent_kafka import Producer

bootstrap, token_url, topic, seconds = sys.argv[1:]
errors = []


def token(_):
    credentials = base64.b64encode(b"alice:secret").decode()
    request = urllib.request.Request(token_url, data=b"", headers={"Authorization": f"Basic {credentials}"})
    with urllib.request.urlopen(request) as answer:
        told = json.load(answer)
    return told["access_token"], time.time() + told["expires_in"]


producer = Producer(
    {
        "bootstrap.servers": bootstrap,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanisms": "OAUTHBEARER",
        "oauth_cb": token,
        "error_cb": lambda error: errors.append(str(error)),
    }
)
for _ in range(10 * int(seconds)):
    producer.produce(topic, b"one", on_delivery=lambda error, _: error and errors.append(str(error)))
    producer.poll(0.1)
    time.sleep(0.1)
producer.flush(30)
print(json.dumps(errors))
