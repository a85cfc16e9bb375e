"""Adds two delayed records with a plain producer, and cancels the earlier one."""
import sys

from confluent_kafka import Producer

bootstrap, topic, delay_ms = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
producer.produce(topic, key="order-16", value="cancelled", headers={"odradek.delay.ms": delay_ms})
producer.produce(topic, key="order-16", value=None)
producer.produce(topic, key="order-17", value="reminder", headers={"odradek.delay.ms": delay_ms})
sys.exit(producer.flush(30))
