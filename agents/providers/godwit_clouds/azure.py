"""Virtual machines in one resource group of Microsoft Azure."""

import json
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, TypeVar, cast

from azure.core import MatchConditions
from azure.core.exceptions import ClientAuthenticationError, HttpResponseError
from azure.core.polling import LROPoller
from azure.identity import ClientSecretCredential
from azure.mgmt.compute import ComputeManagementClient
from azure.mgmt.compute import models as compute
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from .call import Busy, Call, Refused, Values, encoded
from .cloud import Cloud, Identity, Machine, Network, Resource, State, cloud_name

if TYPE_CHECKING:
    from azure.mgmt.network import NetworkManagementClient
    from azure.mgmt.network import types as net

Value = TypeVar("Value")
VM = Machine[compute.VirtualMachine]

OWNER, NAME, TOKEN = "godwit-owner", "godwit-name", "godwit-token"
SUBNET = "machines"
USER = "godwit"


def present(value: Value | None) -> Value:
    """The SDK declares every field as optional."""
    if value is None:
        raise Busy("Azure's reply is incomplete")
    return value


def if_exists(get: Callable[[], Value]) -> Value | None:
    try:
        return get()
    except HttpResponseError as error:
        # A missing resource group or subscription has another code, and is a wrong setting.
        if error.error and error.error.code in ("ResourceNotFound", "NotFound"):
            return None
        raise


def last_part(resource_id: str | None) -> str:
    return present(resource_id).rsplit("/", 1)[-1]


def identity_of(tags: Mapping[str, str] | None) -> Identity:
    return Identity(*((tags or {}).get(key, "") for key in (OWNER, NAME, TOKEN)))


def machine_of(vm: compute.VirtualMachine, view: compute.VirtualMachineInstanceView | None) -> VM:
    statuses = {(status.code or "").lower(): status for status in (view.statuses if view else None) or []}
    failures = [each.message or code for code, each in statuses.items() if code.startswith("provisioningstate/failed")]
    if statuses.keys() & {"provisioningstate/deleting", "powerstate/stopping", "powerstate/deallocating"}:
        state = State.STOPPING
    elif statuses.keys() & {"powerstate/running", "powerstate/starting"}:
        # Any failed change marks a machine as failed, although it goes on running.
        state = State.RUNNING
    elif failures:
        state = State.FAILED
    elif "provisioningstate/succeeded" not in statuses:
        # While a machine is being created or started, its power state may still say that it is off.
        state = State.RUNNING
    elif "powerstate/deallocated" in statuses:
        state = State.SUSPENDED
    else:
        state = State.HALTED if "powerstate/stopped" in statuses else State.RUNNING
    return Machine(identity_of(vm.tags), state, vm, " ".join(failures))


def image_of(options: Values) -> compute.ImageReference:
    example = "an image's resource ID, or a URN such as Debian:debian-12:12-gen2:latest"
    image = options.require("image", example, "/.+|[^:]+(:[^:]+){3}")
    if image.startswith("/"):
        return compute.ImageReference(id=image)
    publisher, offer, sku, version = image.split(":")
    return compute.ImageReference(publisher=publisher, offer=offer, sku=sku, version=version)


def unusable_key() -> str:
    """Azure insists on a login. Nobody has the private half of this key."""
    key = ed25519.Ed25519PrivateKey.generate().public_key()
    return key.public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH).decode()


class Provider(Cloud[compute.VirtualMachine]):
    def __init__(self, call: Call) -> None:
        settings = call.settings("subscription", "resourceGroup", "location", "authority")
        self.call = call
        self.subscription = settings.require("subscription", "the ID that `az account show` prints")
        self.group = settings.require("resourceGroup", "the name of an existing resource group")
        self.location = settings.require("location", "a region such as westeurope")
        example = "the path of a file with the output of `az ad sp create-for-rbac`"
        transport: dict[str, Any] = {
            "connection_verify": call.ca_file(settings) or True,
            "connection_timeout": 10,
            "read_timeout": 30,
            "retry_total": 3,
        }
        try:
            login = json.loads(call.credentials(settings, example))
            call.secrets.append(str(login["password"]))
            self.credential = ClientSecretCredential(
                login["tenant"],
                login["appId"],
                login["password"],
                authority=settings.get("authority", "login.microsoftonline.com"),
                # Discovery would ask Azure's public cloud about a national one.
                disable_instance_discovery=True,
                **transport,
            )
        except (ValueError, KeyError, TypeError):
            raise Refused(f"the credentials are not JSON with appId, password and tenant; write {example}") from None
        endpoint = settings.get("endpoint", "https://management.azure.com").rstrip("/")
        self.connection: dict[str, Any] = transport | {
            "base_url": endpoint,
            "credential_scopes": [f"{endpoint}/.default"],
            "polling_interval": 1,
        }
        self.compute = ComputeManagementClient(self.credential, self.subscription, **self.connection)
        self.vms = self.compute.virtual_machines

    @cached_property
    def networking(self) -> "NetworkManagementClient":
        # Loading it takes longer than all else, and the frequent actions do not need it.
        from azure.mgmt.network import NetworkManagementClient

        return NetworkManagementClient(self.credential, self.subscription, **self.connection)

    def explain(self, error: Exception) -> Exception:
        if isinstance(error, ClientAuthenticationError) and "AADSTS" in str(error):
            return Refused(f"check the credentials: {error.message}")
        if not isinstance(error, HttpResponseError) or not error.error:
            return error
        code, text = error.error.code or "", f"{error.error.code}: {error.error.message}"
        # Azure reports resources that are busy with the status 400, and quotas and capacity with 409.
        if any(word in code for word in ("InUse", "CannotBeDeleted", "NotProvisioned", "NicReserved")):
            return Busy(text)
        is_final = error.status_code in (400, 401, 403, 404) or code == "SkuNotAvailable" or "quota" in text.lower()
        return Refused(text) if is_final and error.status_code != 429 else Busy(text)

    def finish(self, poller: LROPoller[Value]) -> Value:
        self.call.wait("a change in Azure", poller.done)
        return poller.result()

    def options(self) -> Values:
        return self.call.options("type", "subnet", "spot", "sshKey")

    def machines(self, owner: str) -> Iterator[VM]:
        own = [vm for vm in self.vms.list(self.group) if identity_of(vm.tags).owner == owner]
        # No list has both tags and power states, and the two lists differ in the case of their IDs.
        statuses = self.vms.list_all(status_only="true") if own else []
        views = {present(vm.id).lower(): vm.properties.instance_view for vm in statuses if vm.properties}
        for vm in own:
            if view := views.get(present(vm.id).lower()):
                yield machine_of(vm, view)
            elif machine := self.get(present(vm.name)):
                yield machine

    def get(self, name: str) -> VM | None:
        vm = if_exists(lambda: self.vms.get(self.group, name, expand="instanceView"))
        return machine_of(vm, present(vm.properties).instance_view) if vm else None

    def find(self, identity: Identity) -> VM | None:
        machine = self.get(cloud_name(*identity))
        return machine if machine and machine.identity == identity else None

    def create(self, identity: Identity) -> None:
        options, name = self.options(), cloud_name(*identity)
        # Without the delete options, the disk and the interface would outlive the machine.
        disk = compute.OSDisk(
            create_option="FromImage",
            delete_option="Delete",
            disk_size_gb=options.gibibytes("disk"),
            managed_disk=compute.ManagedDiskParameters(storage_account_type="StandardSSD_LRS"),
        )
        address = compute.VirtualMachineNetworkInterfaceIPConfiguration(
            name="primary",
            properties=compute.VirtualMachineNetworkInterfaceIPConfigurationProperties(
                subnet=compute.SubResource(id=options.require("subnet", "a subnet's resource ID", "/.+")), primary=True
            ),
        )
        interface = compute.VirtualMachineNetworkInterfaceConfiguration(
            name=name,
            properties=compute.VirtualMachineNetworkInterfaceConfigurationProperties(
                primary=True, delete_option="Delete", ip_configurations=[address]
            ),
        )
        key = compute.SshPublicKey(
            path=f"/home/{USER}/.ssh/authorized_keys", key_data=options.get("sshKey") or unusable_key()
        )
        properties = compute.VirtualMachineProperties(
            hardware_profile=compute.HardwareProfile(vm_size=options.require("type", "a size such as Standard_D2s_v5")),
            storage_profile=compute.StorageProfile(image_reference=image_of(options), os_disk=disk),
            network_profile=compute.NetworkProfile(
                network_api_version="2022-11-01", network_interface_configurations=[interface]
            ),
            os_profile=compute.OSProfile(
                computer_name=identity.name,
                admin_username=USER,
                # Unlike `user_data`, this cannot be read from the metadata service.
                custom_data=encoded(self.call.user_data()),
                linux_configuration=compute.LinuxConfiguration(
                    disable_password_authentication=True, ssh=compute.SshConfiguration(public_keys=[key])
                ),
            ),
        )
        if options.flag("spot"):
            properties.priority = "Spot"
            properties.eviction_policy = "Delete"
        tags = {OWNER: identity.owner, NAME: identity.name, TOKEN: identity.token}
        vm = compute.VirtualMachine(location=self.location, tags=tags, properties=properties)
        self.vms.begin_create_or_update(self.group, name, vm, match_condition=MatchConditions.IfMissing, polling=False)

    def wake(self, machine: VM) -> None:
        self.vms.begin_start(self.group, present(machine.record.name), polling=False)

    def suspend(self, machine: VM) -> None:
        # A machine that is only powered off is still billed.
        self.vms.begin_deallocate(self.group, present(machine.record.name), polling=False)

    def destroy(self, machine: VM) -> None:
        self.vms.begin_delete(self.group, present(machine.record.name), polling=False)

    def create_network(self, network: Network) -> dict[str, str]:
        self.options()
        name, tags = cloud_name(network.owner, network.name), {OWNER: network.owner, NAME: network.name}
        # Writing a network or a route table again would drop its subnets or routes.
        if existing := if_exists(lambda: self.networking.virtual_networks.get(self.group, name)):
            network.require_subnet(present(present(present(existing.properties).address_space).address_prefixes)[0])
        else:
            space: net.VirtualNetworkPropertiesFormat = {"addressSpace": {"addressPrefixes": [network.subnet]}}
            vnet: net.VirtualNetwork = {"location": self.location, "tags": tags, "properties": space}
            self.finish(self.networking.virtual_networks.begin_create_or_update(self.group, name, vnet))
        empty: net.RouteTable = {"location": self.location, "tags": tags}
        table = if_exists(lambda: self.networking.route_tables.get(self.group, name)) or self.finish(
            self.networking.route_tables.begin_create_or_update(self.group, name, empty)
        )
        # The default rules admit the network's own machines, and only published ones have an address to connect to.
        rules: list[net.SecurityRule] = [
            {
                "name": f"open-{number}",
                "properties": {
                    "priority": number,
                    "direction": "Inbound",
                    "access": "Allow",
                    "protocol": port.transport.capitalize(),
                    "sourceAddressPrefix": str(port.source),
                    "sourcePortRange": "*",
                    "destinationAddressPrefix": "*",
                    "destinationPortRange": str(port.number),
                },
            }
            for number, port in enumerate(network.ports, 100)
        ]
        group: net.NetworkSecurityGroup = {
            "location": self.location,
            "tags": tags,
            "properties": {"securityRules": rules},
        }
        firewall = self.finish(self.networking.network_security_groups.begin_create_or_update(self.group, name, group))
        subnet: net.Subnet = {
            "properties": {
                "addressPrefix": network.subnet,
                # A new subnet has no way out otherwise, and a NAT gateway costs as much as a small machine.
                "defaultOutboundAccess": True,
                "networkSecurityGroup": {"id": present(firewall.id)},
                "routeTable": {"id": present(table.id)},
            }
        }
        made = self.finish(self.networking.subnets.begin_create_or_update(self.group, name, SUBNET, subnet))
        return {"subnet": present(made.id)}

    def interface(self, machine: VM) -> "net.NetworkInterface | None":
        """Azure names the interface, and makes it a while after the machine."""
        references = present(present(machine.record.properties).network_profile).network_interfaces
        if not references:
            return None
        found = if_exists(lambda: self.networking.network_interfaces.get(self.group, last_part(references[0].id)))
        return cast("net.NetworkInterface", found.as_dict()) if found else None

    def ready_interface(self, machine: VM) -> "net.NetworkInterface":
        interface = self.interface(machine)
        if not interface or present(machine.record.properties).provisioning_state == "Creating":
            raise Busy(f"machine {machine.identity.name} is not ready")
        return interface

    def update(self, interface: "net.NetworkInterface") -> None:
        self.finish(self.networking.network_interfaces.begin_create_or_update(self.group, interface["name"], interface))

    def publish(self, machine: VM, network: Network) -> None:
        interface = self.ready_interface(machine)
        configuration = interface["properties"]["ipConfigurations"][0]["properties"]
        if "publicIPAddress" in configuration:
            return
        owner, name, _ = machine.identity
        wanted: net.PublicIPAddress = {
            "location": self.location,
            "tags": {OWNER: owner, NAME: name},
            "sku": {"name": "Standard"},
            "properties": {"publicIPAllocationMethod": "Static"},
        }
        address = self.finish(
            self.networking.public_ip_addresses.begin_create_or_update(self.group, cloud_name(owner, name), wanted)
        )
        configuration["publicIPAddress"] = {"id": present(address.id)}
        self.update(interface)

    def addresses(self, machine: VM) -> list[str]:
        interface = self.interface(machine)
        if not interface:
            return []
        configuration = interface["properties"]["ipConfigurations"][0]["properties"]
        found = [configuration.get("privateIPAddress")]
        if reference := configuration.get("publicIPAddress"):
            address = self.networking.public_ip_addresses.get(self.group, last_part(reference["id"]))
            found.append(present(address.properties).ip_address)
        return list(filter(None, found)) if found[0] else []

    def route(self, destination: str, machine: VM, network: Network) -> None:
        interface = self.ready_interface(machine)
        if not interface["properties"].get("enableIPForwarding"):
            interface["properties"]["enableIPForwarding"] = True
            self.update(interface)
        route: net.Route = {
            "properties": {
                "addressPrefix": destination,
                "nextHopType": "VirtualAppliance",
                "nextHopIpAddress": interface["properties"]["ipConfigurations"][0]["properties"]["privateIPAddress"],
            }
        }
        table = cloud_name(network.owner, network.name)
        self.finish(
            self.networking.routes.begin_create_or_update(self.group, table, destination.replace("/", "_"), route)
        )

    def create_image(self, name: str, machine: VM) -> None:
        properties = present(machine.record.properties)
        source = present(present(present(properties.storage_profile).os_disk).managed_disk)
        # From the disk, because an image of the machine would leave that unable to start.
        disk = compute.ImageOSDisk(
            os_type="Linux", os_state="Generalized", managed_disk=compute.SubResource(id=source.id)
        )
        image = compute.Image(
            location=self.location,
            tags={OWNER: machine.identity.owner, NAME: name},
            properties=compute.ImageProperties(
                storage_profile=compute.ImageStorageProfile(os_disk=disk),
                hyper_v_generation=present(present(properties.instance_view).hyper_v_generation),
            ),
        )
        self.compute.images.begin_create_or_update(
            self.group, cloud_name(machine.identity.owner, name), image, polling=False
        )

    def resources(self, owner: str) -> Iterator[Resource]:
        def name_of(tags: Mapping[str, str] | None) -> str:
            return identity_of(tags).name if identity_of(tags).owner == owner else ""

        def removal(begin: Callable[..., LROPoller[None]], *names: str | None) -> Callable[[], None]:
            return lambda: self.finish(begin(self.group, *names))

        for image in self.compute.images.list_by_resource_group(self.group):
            if name := name_of(image.tags):
                state = present(image.properties).provisioning_state
                remove = removal(self.compute.images.begin_delete, image.name)
                yield Resource("image", name, present(image.id), remove, state == "Succeeded", state == "Failed")
        for address in self.networking.public_ip_addresses.list(self.group):
            if name := name_of(address.tags):
                remove = removal(self.networking.public_ip_addresses.begin_delete, address.name)
                yield Resource("address", name, present(address.id), remove)
        for group in self.networking.network_security_groups.list(self.group):
            if name := name_of(group.tags):
                remove = removal(self.networking.network_security_groups.begin_delete, group.name)
                yield Resource("firewall", name, present(group.id), remove)
        for vnet in self.networking.virtual_networks.list(self.group):
            if name := name_of(vnet.tags):
                yield Resource("network", name, present(vnet.id), partial(self.remove_network, present(vnet.name)))
                for subnet in present(vnet.properties).subnets or []:
                    remove = removal(self.networking.subnets.begin_delete, vnet.name, subnet.name)
                    yield Resource("subnet", name, present(subnet.id), remove)

    def remove_network(self, name: str) -> None:
        # The route table is made after the network and removed before it, so it is never left alone.
        self.finish(self.networking.route_tables.begin_delete(self.group, name))
        self.finish(self.networking.virtual_networks.begin_delete(self.group, name))
