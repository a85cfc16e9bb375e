"""Produces to topics that validate schema ids, using confluent-kafka: BOOTSTRAP REGISTRY.

Prints as JSON the offset or the error of each record.
"""

import json
import sys

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import (
    SchemaRegistryClient,
    header_schema_id_serializer,
    topic_record_subject_name_strategy,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import timestamp_pb2

bootstrap, url = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
admin = AdminClient({"bootstrap.servers": bootstrap})

VALIDATED = {"confluent.value.schema.validation": "true"}
BY_RECORD = {"confluent.value.subject.name.strategy": "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"}
topics = [NewTopic("validated", 1, config=VALIDATED), NewTopic("events", 1, config=VALIDATED | BY_RECORD)]
for created in admin.create_topics(topics).values():
    created.result()

producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "compression.type": "lz4"})
results = {}


def send(name, topic, serialize, subject_topic=None):
    def delivered(error, message):
        results[name] = error.name() if error else message.offset()

    context = SerializationContext(subject_topic or topic, MessageField.VALUE, [])
    producer.produce(topic, serialize(context), key="k", headers=context.headers, on_delivery=delivered)
    producer.flush(30)


def avro(name, conf=None):
    schema = {"type": "record", "name": name, "fields": [{"name": "text", "type": "string"}]}
    serializer = AvroSerializer(registry, json.dumps(schema), conf=conf)
    return lambda context: serializer({"text": "x" * 1000}, context)


by_record = {"subject.name.strategy": topic_record_subject_name_strategy}
protobuf = ProtobufSerializer(timestamp_pb2.Timestamp, registry, {"use.deprecated.format": False, **by_record})

send("avro", "validated", avro("shop.Order"))
send("plain", "validated", lambda _: "x" * 1000)
send("foreign", "validated", avro("shop.Bill"), "bills")
send("header", "validated", avro("shop.Order", {"schema.id.serializer": header_schema_id_serializer}))
send("tombstone", "validated", lambda _: None)
send("by topic", "events", avro("shop.Refund"))
send("by record", "events", avro("shop.Refund", by_record))
send("protobuf by record", "events", lambda context: protobuf(timestamp_pb2.Timestamp(seconds=7), context))
print(json.dumps(results))
