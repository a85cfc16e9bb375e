"""A transactional producer: BOOTSTRAP TRANSACTIONAL_ID. It takes the commands of ../TransactionalProducer.java."""
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition

bootstrap, transactional_id = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": transactional_id})


def send(topic, partition, value):
    producer.produce(topic, value=value, partition=int(partition))
    producer.flush()


def offset(group, topic, partition, position):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group})
    offsets = [TopicPartition(topic, int(partition), int(position))]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
    consumer.close()


def brokers(count):
    """Refreshes the metadata until it lists the given number of brokers."""
    while len(producer.list_topics(timeout=10).brokers) != int(count):
        time.sleep(0.1)


ACTIONS = {
    "init": producer.init_transactions,
    "begin": producer.begin_transaction,
    "commit": producer.commit_transaction,
    "abort": producer.abort_transaction,
    "send": send,
    "offset": offset,
    "brokers": brokers,
}

for line in sys.stdin:
    name, *words = line.split()
    try:
        ACTIONS[name](*words)
        print("ok", flush=True)
    except Exception as error:
        print(str(error).replace("\n", " "), flush=True)
