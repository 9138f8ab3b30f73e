#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Copies a Kafka topic of JSON objects into a table. Kill it at any moment: every message is stored once.

    pip install confluent-kafka ./client/python
    export CHXA=http://127.0.0.1:8124 CHXA_USER=loader CHXA_PASSWORD=…    # a user of ClickHouse
    until python3 consume_kafka.py localhost:9092 orders shop.orders; do sleep 1; done

Start as many as you like. Kafka only deals out the partitions. Each has a chxa.Sink, which commits its offset with
the rows, and locks out the consumer that had the partition before.
"""

import os
import sys

import chxa
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, TopicPartition


def store(sink: chxa.Sink, table: str, messages: list[Message]) -> None:
    # A batch that spans a rebalance can have messages twice, or ones that another consumer has stored meanwhile.
    new = {message.offset(): message.value() for message in messages if message.offset() >= (sink.offsets or 0)}
    if new:
        with sink.transaction(offsets=max(new) + 1) as txn:
            txn.raw_insert(table, None, b"".join((value or b"") + b"\n" for value in new.values()), fmt="JSONEachRow")


def main(brokers: str, topic: str, table: str) -> None:
    user, password = os.environ.get("CHXA_USER", "default"), os.environ.get("CHXA_PASSWORD", "")
    node = chxa.Node(os.environ["CHXA"], user=user, password=password)
    group = f"{topic}:{table}"
    sinks: dict[int, chxa.Sink] = {}

    def on_assign(consumer: Consumer, partitions: list[TopicPartition]) -> None:
        for one in partitions:
            sinks[one.partition] = chxa.Sink(node, f"{group}:{one.partition}")
            one.offset = sinks[one.partition].offsets or OFFSET_BEGINNING
        consumer.assign(partitions)

    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": group,
            "enable.auto.commit": False,
            "auto.offset.reset": "error",  # if Kafka has deleted messages that were never stored
            "session.timeout.ms": 10000,
        }
    )
    consumer.subscribe([topic], on_assign=on_assign, on_revoke=lambda *_: sinks.clear())
    while True:
        messages = consumer.consume(100000, timeout=2)
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
        for partition, sink in sinks.items():
            store(sink, table, [message for message in messages if message.partition() == partition])


if __name__ == "__main__":
    try:
        brokers, topic, table = sys.argv[1:]
    except ValueError:
        sys.exit(__doc__)
    main(brokers, topic, table)
