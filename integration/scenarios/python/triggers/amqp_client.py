"""RabbitMQ's own Python client, as the sender: answers each line of JSON on standard input with one.

It runs with Debian's Python, in the broker's network namespace. The arguments are a user and a password.
"""

import json
import sys

import pika


def main(user: str, password: str) -> None:
    login = pika.PlainCredentials(user, password)
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", credentials=login, heartbeat=0)).channel()
    channel.tx_select()
    for line in sys.stdin:
        order = json.loads(line)
        queue = order["queue"]
        if "kind" in order:
            channel.queue_declare(queue, durable=True, arguments={"x-queue-type": order["kind"]})
        for identifier, body in order.get("messages", []):
            # The properties that precede the ID on the wire are set, because a consumer must skip them.
            properties = pika.BasicProperties(
                message_id=identifier, delivery_mode=2, content_type="text/plain", headers={"a": [1]}, reply_to="b"
            )
            channel.basic_publish("", queue, bytes.fromhex(body), properties)
        # The commit returns when the messages are on disk.
        channel.tx_commit()
        print(channel.queue_declare(queue, passive=True).method.message_count, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
