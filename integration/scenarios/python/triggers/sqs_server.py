"""moto's SQS on 127.0.0.1, with checked signatures and permissions: sqs_server.py PORT

It runs with the Python of with-clouds, and writes the keys of its users to `keys.json`.
"""

import json
import sys
from pathlib import Path

from moto.core import DEFAULT_ACCOUNT_ID
from moto.iam.models import iam_backends
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server

# The reader has no more than the manual asks for. moto takes a batch for an action of its own, which AWS does not.
USERS = {"sender": ["*"], "reader": ["ReceiveMessage", "DeleteMessage*", "GetQueueAttributes"]}


def main(port: str) -> None:
    iam = iam_backends[DEFAULT_ACCOUNT_ID]["aws"]
    keys = {}
    for user, actions in USERS.items():
        iam.create_user("us-east-1", user)
        statement = {"Effect": "Allow", "Action": [f"sqs:{action}" for action in actions], "Resource": "*"}
        iam.put_user_policy(user, "queues", json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        key = iam.create_access_key(user)
        keys[user] = [key.access_key_id, key.secret_access_key]
    server = make_server("127.0.0.1", int(port), create_backend_app("sqs"), threaded=True)
    Path("keys.new").write_text(json.dumps(keys))
    Path("keys.new").replace("keys.json")
    server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
