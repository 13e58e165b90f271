"""Answers the lines `create TOPIC`, `send TOPIC VALUE`, `read TOPIC` and `elect TOPIC`. The argument is the list of brokers."""

import sys

from confluent_kafka import Consumer, ElectionType, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

BROKERS = {"bootstrap.servers": sys.argv[1]}


def create(topic):
    admin = AdminClient(BROKERS)
    admin.create_topics([NewTopic(topic, 1, replica_assignment=[[1, 2]])])[topic].result()


def send(topic, value):
    errors = []
    producer = Producer(BROKERS | {"enable.idempotence": True})
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    assert errors == [None], errors


def read(topic):
    consumer = Consumer(BROKERS | {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, 0, 0)])
    values = []
    while not (record := consumer.poll()).error():
        values.append(record.value().decode())
    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
    consumer.close()
    return " ".join(values)


def elect(topic):
    admin = AdminClient(BROKERS)
    errors = admin.elect_leaders(ElectionType.UNCLEAN, [TopicPartition(topic, 0)]).result()
    assert list(errors.values()) == [None], errors


for line in sys.stdin:
    command, *arguments = line.split()
    reply = {"create": create, "send": send, "read": read, "elect": elect}[command](*arguments)
    sys.stdout.write(f"=> {reply}\n")
    sys.stdout.flush()
