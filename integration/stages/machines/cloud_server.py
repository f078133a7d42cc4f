"""moto's EC2, as the cloud of the virtual machines: cloud_server.py FOLDER PACKAGE ADDRESS NUMBER...

It runs in the machines' network, with the Python of with-clouds. moto boots nothing, so this gives each instance the
address of one of the numbered machines, serves its user data to cloud-init, and appends to FOLDER/events what must
happen to that machine. FOLDER/left lists what has Godwit's tag.
"""

import json
import os
import runpy
import sys
from pathlib import Path

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server

runpy.run_path(str(Path(__file__).parent.parent / "providers/moto_additions.py"))

folder, package, address = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
free = [int(number) for number in sys.argv[4:]]
backend = ec2_backends[DEFAULT_ACCOUNT_ID]["us-east-1"]
ec2 = create_backend_app("ec2")
images = set(backend.amis)
numbers: dict[str, int] = {}
states: dict[str, str] = {}


def report(**event: object) -> None:
    with (folder / "events").open("a") as events:
        print(json.dumps(event), file=events)


def follow() -> None:
    for instance in backend.all_instances():
        if instance.id not in numbers:
            numbers[instance.id] = free.pop(0)
            instance.nics[0].private_ip_address = f"{address.rpartition('.')[0]}.{numbers[instance.id]}"
        if states.get(instance.id) != instance.state:
            states[instance.id] = instance.state
            report(state=instance.state, machine=numbers[instance.id], image=instance.image_id)
            if instance.state == "terminated":
                free.append(numbers[instance.id])
    # The machines have no second address.
    for public in backend.addresses:
        if public.instance:
            public.public_ip = public.instance.private_ip
    for image in set(backend.amis) - images:
        images.add(image)
        report(state="image", machine=numbers[backend.amis[image].instance_id], image=image)
    existing = [
        *(name for name, state in states.items() if state != "terminated"),
        *(public.allocation_id for public in backend.addresses),
        *(name for table in (backend.vpcs, backend.internet_gateways, backend.amis, backend.snapshots) for name in table),
    ]
    (folder / "left.new").write_text("".join(f"{name}\n" for name in existing if "godwit:owner" in backend.tags[name]))
    (folder / "left.new").replace(folder / "left")


def seed(number: int, name: str) -> bytes:
    instance = next(one for one in backend.all_instances() if numbers[one.id] == number and one.state == "running")
    if name == "user-data":
        return instance.user_data.decode().encode()
    return f"instance-id: {instance.id}\n".encode() if name == "meta-data" else b""


def application(request, respond):
    if request["REQUEST_METHOD"] == "POST":
        answer = list(ec2(request, respond))
        follow()
        return answer
    *place, name = request["PATH_INFO"].strip("/").split("/")
    body = seed(int(place[0]), name) if place else package.read_bytes()
    respond("200 OK", [("Content-Length", str(len(body)))])
    return [body]


# One request at a time: moto's tables have no locks.
server = make_server(address, 5000, application)
(folder / "events").touch()
server.serve_forever()
