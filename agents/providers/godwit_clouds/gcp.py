"""Instances in one zone of Google Compute Engine."""

import json
import re
from collections.abc import Callable, Iterator
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

import httplib2
from google.auth.exceptions import RefreshError
from google.oauth2.service_account import Credentials
from google_auth_httplib2 import AuthorizedHttp
from googleapiclient.discovery import build
from googleapiclient.errors import HttpError
from googleapiclient.http import HttpRequest

from .call import Busy, Call, Refused, Values
from .cloud import Cloud, Identity, Kind, Machine, Network, Resource, State, cloud_name

if TYPE_CHECKING:
    from googleapiclient._apis.compute.v1 import resources as api
    from googleapiclient._apis.compute.v1 import schemas as gce

VM = Machine["gce.Instance"]

OWNER, NAME, TOKEN = "godwit-owner", "godwit-name", "godwit-token"
# The open ports apply to instances with this network tag.
PUBLISHED = "godwit-published"
STATES = {
    "TERMINATED": State.SUSPENDED,
    "STOPPED": State.SUSPENDED,
    "SUSPENDED": State.SUSPENDED,
    "PENDING_STOP": State.STOPPING,
    "STOPPING": State.STOPPING,
    "SUSPENDING": State.STOPPING,
    "DEPROVISIONING": State.STOPPING,
}
# Google's Debian images lack cloud-init, and would ignore the user data.
STARTUP_SCRIPT = """#!/bin/sh
command -v cloud-init >/dev/null && exit
for try in 1 2 3 4 5 6; do apt-get update && break; sleep 10; done
DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y cloud-init && systemctl reboot
"""


def mark(owner: str, name: str) -> str:
    """The description of a resource. Networks, firewalls and routes cannot have labels."""
    return f"godwit {owner} {name}"


def machine_of(instance: "gce.Instance") -> VM:
    identity = Identity(*(instance.get("labels", {}).get(key, "") for key in (OWNER, NAME, TOKEN)))
    return Machine(identity, STATES.get(instance["status"], State.RUNNING), instance)


def if_exists(request: HttpRequest) -> Any:
    try:
        return request.execute(num_retries=3)
    except HttpError as error:
        if error.status_code == 404:
            return None
        raise


def items(collection: Any, **arguments: str) -> Iterator[Any]:
    request = collection.list(**arguments)
    while request:
        page = request.execute(num_retries=3)
        yield from page.get("items", [])
        request = collection.list_next(request, page)


def failure(status: int, reason: str, message: str) -> Exception:
    # Google reports rate limits with the status 403, busy resources with 400, and a lack of capacity with 503.
    reason = reason.replace("_", "").lower()
    is_temporary = any(word in reason for word in ("ratelimit", "rateexceeded", "notready", "inuse"))
    is_final = status in (400, 401, 403, 404) or "exhausted" in reason and status != 429
    return Refused(message) if is_final and not is_temporary else Busy(message)


class Provider(Cloud["gce.Instance"]):
    def __init__(self, call: Call) -> None:
        settings = call.settings("project", "zone")
        self.call = call
        self.project = settings.require("project", "the project's ID")
        self.zone = settings.require("zone", "a zone such as europe-west4-a", "[a-z]+-[a-z0-9]+-[a-z0-9]+")
        self.region = self.zone.rsplit("-", 1)[0]
        example = "the path of a service account's JSON key"
        try:
            credentials = Credentials.from_service_account_info(
                json.loads(call.credentials(settings, example)), scopes=["https://www.googleapis.com/auth/compute"]
            )
        except (ValueError, TypeError, AttributeError):
            raise Refused(f"the credentials are not the key of a service account; write {example}") from None
        http: Any = AuthorizedHttp(credentials, httplib2.Http(timeout=30, ca_certs=call.ca_file(settings)))
        endpoint = settings.get("endpoint", "https://compute.googleapis.com").rstrip("/") + "/compute/v1/"
        self.api: api.ComputeResource = build(
            "compute", "v1", http=http, static_discovery=True, client_options={"api_endpoint": endpoint}
        )

    @cached_property
    def instances(self) -> "api.ComputeResource.InstancesResource":
        return self.api.instances()

    def explain(self, error: Exception) -> Exception:
        if isinstance(error, RefreshError) and not error.retryable:
            return Refused(f"check the credentials and this machine's clock: {error.args[0]}")
        if not isinstance(error, HttpError):
            return error
        reasons = re.findall(r'"reason":\s*"(\w+)"', error.content.decode(errors="replace"))
        return failure(error.status_code, " ".join(reasons), error.reason)

    def finish(self, request: HttpRequest) -> None:
        """Waits for a change. Most errors, such as a lack of capacity, show only in its operation."""
        # Without retries: after a lost reply the change would be refused, although it has been made.
        operation: gce.Operation = request.execute()
        name = operation["name"]
        if "zone" in operation:
            poll = self.api.zoneOperations().get(project=self.project, zone=self.zone, operation=name)
        elif "region" in operation:
            poll = self.api.regionOperations().get(project=self.project, region=self.region, operation=name)
        else:
            poll = self.api.globalOperations().get(project=self.project, operation=name)

        def is_done() -> bool:
            operation.update(poll.execute(num_retries=3))
            return operation["status"] == "DONE"

        self.call.wait(f"operation {name}", is_done)
        for error in operation.get("error", {}).get("errors", []):
            raise failure(
                operation.get("httpErrorStatusCode", 0), error["code"], f"{error['code']}: {error['message']}"
            )

    def options(self) -> Values:
        return self.call.options("type", "subnet", "spot", "publicAddress")

    def machines(self, owner: str) -> Iterator[VM]:
        own = f'labels.{OWNER} = "{owner}"'
        return map(machine_of, items(self.instances, project=self.project, zone=self.zone, filter=own))

    def find(self, identity: Identity) -> VM | None:
        instance = if_exists(self.instances.get(project=self.project, zone=self.zone, instance=cloud_name(*identity)))
        return machine_of(instance) if instance and machine_of(instance).identity == identity else None

    def create(self, identity: Identity) -> None:
        options = self.options()
        example = "a path such as projects/debian-cloud/global/images/family/debian-12"
        disk: gce.AttachedDiskInitializeParams = {"sourceImage": options.require("image", example, ".+/.+")}
        if size := options.gibibytes("disk"):
            disk["diskSizeGb"] = str(size)
        subnet = options.get("subnet", "default")
        interface: gce.NetworkInterface = {
            "subnetwork": subnet if "/" in subnet else f"regions/{self.region}/subnetworks/{subnet}"
        }
        if options.flag("publicAddress", default=True):
            interface["accessConfigs"] = [{"type": "ONE_TO_ONE_NAT"}]
        machine_type = options.require("type", "a machine type such as e2-standard-2", "[a-z0-9-]+")
        metadata = {"user-data": self.call.user_data(), "startup-script": STARTUP_SCRIPT}
        # It gets no service account, because jobs could take that account's token from the metadata service.
        instance: gce.Instance = {
            "name": cloud_name(*identity),
            "labels": {OWNER: identity.owner, NAME: identity.name, TOKEN: identity.token},
            "machineType": f"zones/{self.zone}/machineTypes/{machine_type}",
            "disks": [{"boot": True, "autoDelete": True, "initializeParams": disk}],
            "networkInterfaces": [interface],
            "metadata": {"items": [{"key": key, "value": value} for key, value in metadata.items()]},
        }
        if options.flag("spot"):
            instance["scheduling"] = {"provisioningModel": "SPOT", "instanceTerminationAction": "DELETE"}
        # The name makes this safe to repeat. A `requestId` would also ignore a new start after a failure or a removal.
        self.finish(self.instances.insert(project=self.project, zone=self.zone, body=instance))

    def wake(self, machine: VM) -> None:
        request = self.instances.resume if machine.record["status"] == "SUSPENDED" else self.instances.start
        self.finish(request(project=self.project, zone=self.zone, instance=machine.record["name"]))

    def suspend(self, machine: VM) -> None:
        self.instances.stop(project=self.project, zone=self.zone, instance=machine.record["name"]).execute()

    def destroy(self, machine: VM) -> None:
        self.instances.delete(project=self.project, zone=self.zone, instance=machine.record["name"]).execute()

    def create_network(self, network: Network) -> dict[str, str]:
        self.options()
        name, description = cloud_name(network.owner, network.name), mark(network.owner, network.name)
        path = f"global/networks/{name}"
        networks, subnets, firewalls = self.api.networks(), self.api.subnetworks(), self.api.firewalls()
        if not if_exists(networks.get(project=self.project, network=name)):
            # With Google's default of 1460, the tunnels between sites would need fragments.
            vpc: gce.Network = {"name": name, "description": description, "autoCreateSubnetworks": False, "mtu": 1500}
            self.finish(networks.insert(project=self.project, body=vpc))
        if existing := if_exists(subnets.get(project=self.project, region=self.region, subnetwork=name)):
            network.require_subnet(existing["ipCidrRange"])
        else:
            subnet: gce.Subnetwork = {
                "name": name,
                "description": description,
                "network": path,
                "ipCidrRange": network.subnet,
            }
            self.finish(subnets.insert(project=self.project, region=self.region, body=subnet))
        rules: list[gce.Firewall] = [{"sourceRanges": [network.subnet], "allowed": [{"IPProtocol": "all"}]}]
        for source in {port.source for port in network.ports}:
            ports = [port for port in network.ports if port.source == source]
            allowed = [{"IPProtocol": port.transport, "ports": [str(port.number)]} for port in ports]
            rules.append({"sourceRanges": [str(source)], "allowed": allowed, "targetTags": [PUBLISHED]})
        # A rule is named after its content, so a changed one is added before the old one is removed.
        wanted = {cloud_name(network.owner, network.name, json.dumps(rule)): rule for rule in rules}
        found = {
            rule["name"] for rule in items(firewalls, project=self.project) if rule.get("description") == description
        }
        for key in wanted.keys() - found:
            wanted[key].update({"name": key, "description": description, "network": path})
            self.finish(firewalls.insert(project=self.project, body=wanted[key]))
        for key in found - wanted.keys():
            self.finish(firewalls.delete(project=self.project, firewall=key))
        return {"subnet": name}

    def fixed_address(self, machine: VM) -> str | None:
        name = cloud_name(machine.identity.owner, machine.identity.name)
        address = if_exists(self.api.addresses().get(project=self.project, region=self.region, address=name))
        return address.get("address") if address else None

    def publish(self, machine: VM, network: Network) -> None:
        instance, interface = machine.record, machine.record["networkInterfaces"][0]
        if instance["status"] in ("PROVISIONING", "STAGING"):
            raise Busy(f"machine {machine.identity.name} is not ready")
        where: dict[str, Any] = {"project": self.project, "zone": self.zone, "instance": instance["name"]}
        if PUBLISHED not in (tags := instance["tags"].get("items", [])):
            body: gce.Tags = {"items": [*tags, PUBLISHED], "fingerprint": instance["tags"]["fingerprint"]}
            self.finish(self.instances.setTags(**where, body=body))
        if not (address := self.fixed_address(machine)):
            owner, name, _ = machine.identity
            wanted: gce.Address = {"name": cloud_name(owner, name), "description": mark(owner, name)}
            self.finish(self.api.addresses().insert(project=self.project, region=self.region, body=wanted))
            if not (address := self.fixed_address(machine)):
                raise Busy(f"the address of machine {name} is not ready")
        where["networkInterface"] = interface["name"]
        for access in interface.get("accessConfigs", []):
            if access.get("natIP") == address:
                return
            self.finish(self.instances.deleteAccessConfig(**where, accessConfig=access["name"]))
        self.finish(self.instances.addAccessConfig(**where, body={"type": "ONE_TO_ONE_NAT", "natIP": address}))

    def addresses(self, machine: VM) -> list[str]:
        interface = machine.record["networkInterfaces"][0]
        if "networkIP" not in interface:
            return []
        fixed = self.fixed_address(machine)
        attached = [access.get("natIP") for access in interface.get("accessConfigs", [])]
        return [interface["networkIP"], *([fixed] if fixed and fixed in attached else [])]

    def route(self, destination: str, machine: VM, network: Network) -> None:
        instance, routes = machine.record, self.api.routes()
        if not instance.get("canIpForward"):
            instance["canIpForward"] = True
            self.finish(
                self.instances.update(
                    project=self.project,
                    zone=self.zone,
                    instance=instance["name"],
                    body=instance,
                    mostDisruptiveAllowedAction="REFRESH",
                )
            )
        name = cloud_name(network.owner, network.name, destination)
        if existing := if_exists(routes.get(project=self.project, route=name)):
            if existing["nextHopInstance"] == instance["selfLink"]:
                return
            # A route cannot be changed.
            self.finish(routes.delete(project=self.project, route=name))
        route: gce.Route = {
            "name": name,
            "description": mark(network.owner, network.name),
            "network": f"global/networks/{cloud_name(network.owner, network.name)}",
            "destRange": destination,
            "nextHopInstance": instance["selfLink"],
        }
        self.finish(routes.insert(project=self.project, body=route))

    def create_image(self, name: str, machine: VM) -> None:
        image: gce.Image = {
            "name": cloud_name(machine.identity.owner, name),
            "description": mark(machine.identity.owner, name),
            "sourceDisk": machine.record["disks"][0]["source"],
        }
        self.finish(self.api.images().insert(project=self.project, body=image))

    def resources(self, owner: str) -> Iterator[Resource]:
        regional = {"region": self.region}
        # Routes have to go before their network, as routers do elsewhere.
        kinds: list[tuple[Kind, Callable[[], Any], str, dict[str, str]]] = [
            ("address", self.api.addresses, "address", regional),
            ("image", self.api.images, "image", {}),
            ("router", self.api.routes, "route", {}),
            ("subnet", self.api.subnetworks, "subnetwork", regional),
            ("firewall", self.api.firewalls, "firewall", {}),
            ("network", self.api.networks, "network", {}),
        ]
        for kind, open_collection, parameter, scope in kinds:
            collection = open_collection()
            for item in items(collection, project=self.project, **scope):
                match item.get("description", "").split():
                    case ["godwit", found, name] if found == owner:
                        request = collection.delete(project=self.project, **scope, **{parameter: item["name"]})
                        status = item["status"] if kind == "image" else "READY"
                        path = "projects/" + item["selfLink"].split("/projects/", 1)[1]
                        yield Resource(
                            kind, name, path, partial(self.finish, request), status == "READY", status == "FAILED"
                        )
