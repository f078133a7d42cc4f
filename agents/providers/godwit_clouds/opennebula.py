"""Virtual machines of one OpenNebula user."""

import math
from collections.abc import Iterator
from functools import partial
from typing import Any
from urllib.parse import urlsplit
from xml.sax.saxutils import escape

import pyone
from pyone import IMAGE_STATES, LCM_STATE, VM_STATE
from pyone.bindings.supbind import VM as Record
from pyone.server_xrpc import OneServerXRPC

from .call import Busy, Call, Refused, Values, encoded
from .cloud import Cloud, Identity, Machine, Network, Resource, State

VM = Machine[Record]
Attributes = dict[str, object]

MARKS = "GODWIT_OWNER", "GODWIT_NAME", "GODWIT_TOKEN"
# The user's own objects, from the first to the last. Pages would shift while machines come and go.
MINE = -3, -1, -1
NOT_DONE, MERGE, REPLACE = -1, 1, 0
PUBLIC = "-public"


def template(*entries: tuple[str, object]) -> str:
    """The XML of a template. pyone's own conversion does not escape values."""

    def element(key: str, value: object) -> str:
        content = "".join(element(*pair) for pair in value.items()) if isinstance(value, dict) else escape(str(value))
        return f"<{key}>{content}</{key}>"

    return f"<TEMPLATE>{''.join(element(*entry) for entry in entries)}</TEMPLATE>"


def mark(owner: str, name: str) -> str:
    """The name of a resource. Reservations and images can get no other mark in the request that creates them."""
    return f"godwit.{owner}.{name}"


def state_of(vm: Record) -> State:
    if vm.STATE == VM_STATE.ACTIVE:
        # The server has more states than pyone.
        step = next((state.name for state in LCM_STATE if state == vm.LCM_STATE), "")
        if step.endswith("FAILURE"):
            return State.FAILED
        if step.startswith(("SHUTDOWN", "EPILOG", "SAVE_S", "CLEANUP_DELETE")):
            return State.STOPPING
        # While its disk is copied, a machine that is off counts as active.
        is_off = step.endswith(("_POWEROFF", "_SUSPENDED", "_UNDEPLOYED", "_STOPPED")) and not step.startswith("BOOT")
        return State.SUSPENDED if is_off else State.RUNNING
    if vm.STATE in (VM_STATE.POWEROFF, VM_STATE.STOPPED, VM_STATE.SUSPENDED, VM_STATE.UNDEPLOYED, VM_STATE.HOLD):
        return State.SUSPENDED
    return State.FAILED if vm.STATE in (VM_STATE.FAILED, VM_STATE.CLONING_FAILURE) else State.RUNNING


def interface_of(vm: Record) -> dict[str, str]:
    """An attribute that occurs once is a mapping, and one that occurs more often is a list."""
    found = vm.TEMPLATE.get("NIC", {})
    return dict(found[0] if isinstance(found, list) else found)


class Provider(Cloud[Record]):
    def __init__(self, call: Call) -> None:
        settings = call.settings("plainHttp")
        self.call = call
        endpoint = settings.require("endpoint", "a URL such as https://one.example.org/RPC2", "https?://[^/@]+/.*")
        is_local = urlsplit(endpoint).hostname in ("localhost", "127.0.0.1", "::1")
        if endpoint.startswith("http:") and not is_local and not settings.flag("plainHttp"):
            raise Refused("the password would be sent unencrypted; use https in 'endpoint', or set plainHttp: true")
        example = "the path of a file with USER:PASSWORD or USER:TOKEN"
        session = call.credentials(settings, example).strip()
        if ":" not in session or "\n" in session:
            raise Refused(f"the credentials are not one line with a colon; write {example}")
        call.secrets.append(session.partition(":")[2])
        # XML-RPC has no declared methods to check.
        self.one: Any = OneServerXRPC(endpoint, session, https_verify=call.ca_file(settings) or True)

    def explain(self, error: Exception) -> Exception:
        if isinstance(error, pyone.OneAuthenticationException):
            return Refused(f"check the credentials: {error}")
        if isinstance(error, pyone.OneActionException | pyone.OneInternalException):
            return Busy(str(error))
        return Refused(str(error)) if isinstance(error, pyone.OneException) else error

    def options(self) -> Values:
        return self.call.options("network", "securityGroups", "cpus", "memory", "parentNetwork", "networkSize")

    def copies(self, owner: str) -> dict[Identity, list[Record]]:
        """The owner's machines, oldest first. Names are not unique, so two agents may each have made one."""
        found: dict[Identity, list[Record]] = {}
        # The ordinary list omits the attributes.
        for vm in sorted(self.one.vmpool.infoextended(*MINE, NOT_DONE).VM, key=lambda vm: vm.ID):
            identity = Identity(*(str(vm.USER_TEMPLATE.get(key, "")) for key in MARKS))
            if identity.owner == owner:
                found.setdefault(identity, []).append(vm)
        return found

    def machines(self, owner: str) -> Iterator[VM]:
        for identity, (vm, *_) in self.copies(owner).items():
            yield Machine(identity, state_of(vm), vm, str(vm.USER_TEMPLATE.get("ERROR", "see `onevm show`")))

    def find(self, identity: Identity) -> VM | None:
        return next((machine for machine in self.machines(identity.owner) if machine.identity == identity), None)

    def create(self, identity: Identity) -> None:
        options = self.options()
        disk: Attributes = {"IMAGE_ID": options.require("image", "an ID from `oneimage list`", "[0-9]+")}
        if size := options.mebibytes("disk"):
            disk["SIZE"] = size
        interface = {"NETWORK_ID": options.require("network", "an ID from `onevnet list`", "[0-9]+"), "MODEL": "virtio"}
        if options.get("securityGroups"):
            interface["SECURITY_GROUPS"] = options.require("securityGroups", "IDs such as 100,101", "[0-9]+(,[0-9]+)*")
        # A site's options also apply to its classes, whose machines must not be smaller than they declare.
        cpus = max(options.count("cpus", 1), int(self.call["VCPUS"]))
        memory = max(options.mebibytes("memory") or 0, math.ceil(int(self.call["MEMORY"]) / 2**20))
        context = {
            "NETWORK": "YES",
            "SET_HOSTNAME": identity.name,
            "USER_DATA": encoded(self.call.user_data()),
            "USERDATA_ENCODING": "base64",
        }
        text = template(
            ("NAME", identity.name),
            *zip(MARKS, identity, strict=True),
            ("CPU", cpus),
            ("VCPU", cpus),
            ("MEMORY", memory),
            ("DISK", disk),
            ("NIC", interface),
            ("CONTEXT", context),
        )
        # On hold, so that only the oldest copy ever boots.
        self.one.vm.allocate(text, True)
        machine = self.find(identity)
        if machine is None:
            raise Busy(f"machine {identity.name} is not listed yet")
        self.wake(machine)

    def wake(self, machine: VM) -> None:
        for copy in self.copies(machine.identity.owner).get(machine.identity, [])[1:]:
            self.one.vm.action("terminate-hard", copy.ID)
        if machine.state is not State.RUNNING:
            self.one.vm.action("release" if machine.record.STATE == VM_STATE.HOLD else "resume", machine.record.ID)

    def suspend(self, machine: VM) -> None:
        self.one.vm.action("poweroff", machine.record.ID)

    def destroy(self, machine: VM) -> None:
        # The oldest goes last, so that no other copy takes its place.
        for copy in reversed(self.copies(machine.identity.owner).get(machine.identity, [])):
            if copy.STATE != VM_STATE.ACTIVE or copy.LCM_STATE not in (LCM_STATE.SHUTDOWN, LCM_STATE.EPILOG):
                self.one.vm.action("terminate-hard", copy.ID)

    def groups(self) -> dict[str, int]:
        return {group.NAME: group.ID for group in self.one.secgrouppool.info(*MINE).SECURITY_GROUP}

    def set_group(self, name: str, rules: list[Attributes]) -> int:
        entries = [("RULE", rule) for rule in rules]
        group = self.groups().get(name)
        if group is None:
            return int(self.one.secgroup.allocate(template(("NAME", name), *entries)))
        self.one.secgroup.update(group, template(("DESCRIPTION", "Godwit"), *entries), REPLACE)
        return group

    def create_network(self, network: Network) -> dict[str, str]:
        """Reserves addresses of an existing network, since only OpenNebula's administrators can make networks."""
        options, name = self.options(), mark(network.owner, network.name)
        parent = int(options.require("parentNetwork", "an ID from `onevnet list`", "[0-9]+"))
        existing = next((each for each in self.one.vnpool.info(*MINE).VNET if each.NAME == name), None)
        if existing and str(existing.PARENT_NETWORK_ID) != str(parent):
            raise Refused(f"network {network.name} cannot move; write parentNetwork: {existing.PARENT_NETWORK_ID}")
        reserved = sum(int(each.SIZE) for each in existing.AR_POOL.AR) if existing else 0
        reservation = existing.ID if existing else None
        if (missing := options.count("networkSize", 16) - reserved) > 0:
            target = ("NETWORK_ID", existing.ID) if existing else ("NAME", name)
            try:
                reservation = self.one.vn.reserve(parent, template(target, ("SIZE", missing)))
            except pyone.OneActionException as error:
                raise Refused(f"check the options parentNetwork and networkSize: {error}") from None
        inside: list[Attributes] = [
            {"PROTOCOL": "ALL", "RULE_TYPE": "INBOUND", "NETWORK_ID": reservation},
            {"PROTOCOL": "ALL", "RULE_TYPE": "OUTBOUND"},
        ]
        # A reservation inherits its parent's security groups, and the default one admits everybody.
        self.one.vn.update(reservation, template(("SECURITY_GROUPS", self.set_group(name, inside))), MERGE)
        outside: list[Attributes] = [
            {"PROTOCOL": port.transport.upper(), "RULE_TYPE": "INBOUND", "RANGE": port.number}
            | ({"IP": port.source.network_address, "SIZE": port.source.num_addresses} if port.source.prefixlen else {})
            for port in network.ports
        ]
        self.set_group(name + PUBLIC, outside)
        return {"network": str(reservation)}

    def publish(self, machine: VM, network: Network) -> None:
        group = self.groups().get(mark(network.owner, network.name) + PUBLIC)
        if group is None:
            raise Busy(f"network {network.name} is not ready")
        interface = interface_of(machine.record)
        if str(group) not in interface.get("SECURITY_GROUPS", "").split(","):
            self.one.vm.attachsg(machine.record.ID, int(interface["NIC_ID"]), group)

    def addresses(self, machine: VM) -> list[str]:
        interface = interface_of(machine.record)
        group = self.groups().get(interface.get("NETWORK", "") + PUBLIC)
        is_published = str(group) in interface.get("SECURITY_GROUPS", "").split(",")
        return [interface["IP"]] * (2 if is_published else 1) if "IP" in interface else []

    def route(self, destination: str, machine: VM, network: Network) -> None:
        """OpenNebula's networks have no routes."""

    def create_image(self, name: str, machine: VM) -> None:
        self.one.vm.disksaveas(machine.record.ID, 0, mark(machine.identity.owner, name), "", -1)

    def resources(self, owner: str) -> Iterator[Resource]:
        prefix = mark(owner, "")
        for image in self.one.imagepool.info(*MINE).IMAGE:
            if image.NAME.startswith(prefix):
                yield Resource(
                    "image",
                    image.NAME.removeprefix(prefix),
                    str(image.ID),
                    partial(self.one.image.delete, image.ID),
                    is_ready=image.STATE in (IMAGE_STATES.READY, IMAGE_STATES.USED),
                    has_failed=image.STATE == IMAGE_STATES.ERROR,
                )
        for name, group in self.groups().items():
            if name.startswith(prefix):
                yield Resource(
                    "firewall", name.removeprefix(prefix), str(group), partial(self.one.secgroup.delete, group)
                )
        for each in self.one.vnpool.info(*MINE).VNET:
            if each.NAME.startswith(prefix):
                yield Resource(
                    "network", each.NAME.removeprefix(prefix), str(each.ID), partial(self.one.vn.delete, each.ID)
                )
