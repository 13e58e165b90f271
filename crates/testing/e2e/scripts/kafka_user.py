"""A user of Kafka with librdkafka: its own topic, transactions, a group, and what it may not do.

Arguments: the addresses of the brokers, the user and the password. Topics and groups that begin with the user's name are the user's.
"""

import sys

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 60
COUNT = 1000

addresses, user, password = sys.argv[1:]
login = {
    "bootstrap.servers": addresses,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-256",
    "sasl.username": user,
    "sasl.password": password,
}
topic = f"{user}-librdkafka"


def create(name):
    admin = AdminClient(login)
    admin.create_topics([NewTopic(name, num_partitions=3, replication_factor=2)])[name].result(PATIENCE)


def write():
    """Commits one transaction, and aborts another."""
    producer = Producer({**login, "transactional.id": topic})
    producer.init_transactions(PATIENCE)
    refused = []
    for sign, end in ((1, producer.commit_transaction), (-1, producer.abort_transaction)):
        producer.begin_transaction()
        for number in range(1, COUNT + 1):
            producer.produce(topic, str(sign * number), on_delivery=lambda error, _: error and refused.append(error))
        producer.flush(PATIENCE)
        end(PATIENCE)
    assert not refused, refused[0]


def read():
    """Reads as a group until all is there."""
    consumer = Consumer({**login, "group.id": topic, "auto.offset.reset": "earliest", "isolation.level": "read_committed"})
    consumer.subscribe([topic])
    numbers = []
    while len(numbers) < COUNT:
        message = consumer.poll(PATIENCE)
        assert message is not None, f"{len(numbers)} of {COUNT} numbers were read"
        assert not message.error(), message.error()
        numbers.append(int(message.value()))
    consumer.commit(asynchronous=False)
    consumer.close()
    assert sorted(numbers) == list(range(1, COUNT + 1)), "the numbers are not those of the committed transaction"


create(topic)
write()
read()
try:
    create("somebody-else")
except KafkaException as refused:
    assert "AUTHORIZATION_FAILED" in refused.args[0].name(), refused
else:
    raise AssertionError("a topic without a right to it was created")
print("all well")
