"""Writes and reads values with schemas, using confluent-kafka: BOOTSTRAP REGISTRY.

Prints as JSON what was read: its own values in three languages, and those that others wrote to the topics `from-node`,
`from-odradek` and `header-from-odradek`.
"""

import json
import sys

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import timestamp_pb2

bootstrap, url = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})

AVRO = {"type": "record", "name": "User", "fields": [{"name": "name", "type": "string"}, {"name": "age", "type": "int"}]}
JSON = {
    "$schema": "http://json-schema.org/draft-07/schema#",
    "title": "User",
    "type": "object",
    "properties": {"name": {"type": "string"}, "age": {"type": "integer"}},
}
ada = {"name": "Ada", "age": 36}
protobuf = {"use.deprecated.format": False}

written = {
    "python-avro": (AvroSerializer(registry, json.dumps(AVRO)), AvroDeserializer(registry), ada),
    "python-json": (JSONSerializer(json.dumps(JSON), registry), JSONDeserializer(json.dumps(JSON)), ada),
    "python-protobuf": (
        ProtobufSerializer(timestamp_pb2.Timestamp, registry, protobuf),
        ProtobufDeserializer(timestamp_pb2.Timestamp, protobuf),
        timestamp_pb2.Timestamp(seconds=7),
    ),
}

producer = Producer({"bootstrap.servers": bootstrap})
for topic, (serializer, _, value) in written.items():
    producer.produce(topic, serializer(value, SerializationContext(topic, MessageField.VALUE)))
# Newer clients may name the schema in a header.
serializer = AvroSerializer(registry, json.dumps(AVRO), conf={"schema.id.serializer": header_schema_id_serializer})
context = SerializationContext("python-header", MessageField.VALUE, [])
value = serializer(ada, context)
producer.produce("python-header", value, headers=context.headers)
producer.flush()

consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "python", "auto.offset.reset": "earliest"})
others = ["from-node", "from-odradek", "header-from-odradek"]
consumer.subscribe([*written, *others])
read = {}
while len(read) < len(written) + len(others):
    message = consumer.poll(1)
    if message is None or message.error():
        continue
    deserializer = written.get(message.topic(), (None, AvroDeserializer(registry)))[1]
    context = SerializationContext(message.topic(), MessageField.VALUE, message.headers())
    value = deserializer(message.value(), context)
    read[message.topic()] = value if isinstance(value, dict) else value.seconds
consumer.close()

# A field without a default would leave readers without a value for it.
try:
    AVRO["fields"].append({"name": "email", "type": "string"})
    AvroSerializer(registry, json.dumps(AVRO))({**ada, "email": ""}, SerializationContext("python-avro", MessageField.VALUE))
except SchemaRegistryError as error:
    read["refused"] = error.error_code
read["subjects"] = sorted(registry.get_subjects())
print(json.dumps(read))
