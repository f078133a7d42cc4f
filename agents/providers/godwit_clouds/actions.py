"""The actions of the `exec` protocol, for any cloud."""

import importlib
from collections.abc import Callable, Mapping
from ipaddress import IPv4Network
from typing import Any, TypeVar

from .call import Busy, Call, Refused
from .cloud import Cloud, Identity, Machine, Network, Port, Resource, State

REFUSED, REPEAT = 69, 75
Target = TypeVar("Target")


def main(name: str, environment: Mapping[str, str]) -> tuple[int, str]:
    """Returns the exit status, with the output or the reason of a failure. No part of a failed list is returned."""
    call = Call(environment)
    try:
        cloud: Cloud[Any] = importlib.import_module(f".{name}", __package__).Provider(call)
        try:
            return 0, "".join(f"{line}\n" for line in perform(cloud, call))
        except Exception as error:
            raise cloud.explain(error) from error
    except ImportError as error:
        return REFUSED, f"{error}; run install-sdk {name} in the folder of this program\n"
    except (Refused, Busy) as error:
        return REFUSED if isinstance(error, Refused) else REPEAT, call.without_secrets(str(error)) + "\n"
    except Exception as error:  # noqa: BLE001 - a traceback could show secrets
        return REPEAT, call.without_secrets(f"{type(error).__name__}: {error}") + "\n"


def perform(cloud: Cloud[Any], call: Call) -> list[str]:
    match call["ACTION"]:
        case "list":
            return [line(each, call) for each in cloud.machines(call["OWNER"]) if each.identity.is_valid]
        case "start" | "wake":
            start(cloud, call)
        case "suspend":
            unless_gone(lambda: cloud.find(identity(call)), lambda machine: suspend(cloud, machine))
        case "destroy":
            unless_gone(lambda: cloud.find(identity(call)), cloud.destroy)
        case "network":
            return [f"{key}={value}" for key, value in cloud.create_network(network(call)).items()]
        case "publish":
            cloud.publish(ready(cloud, call, State.RUNNING, State.SUSPENDED), network(call))
        case "addresses":
            machine = cloud.find(identity(call))
            return [" ".join(cloud.addresses(machine))] if machine else []
        case "route":
            cloud.route(call["DESTINATION"], ready(cloud, call, State.RUNNING, State.SUSPENDED), network(call))
        case "image":
            create_image(cloud, call)
        case "resources":
            return [
                f"{each.kind} {each.name} {each.id}{'' if each.is_ready else ' pending'}"
                for each in cloud.resources(call["OWNER"])
            ]
        case "remove":
            unless_gone(lambda: resource(cloud, call), lambda each: each.remove())
        case action:
            raise Refused(f"there is no action '{action}'; use the providers of this version of Godwit")
    return []


def identity(call: Call) -> Identity:
    return Identity(call["OWNER"], call["NAME"], call["TOKEN"])


def network(call: Call) -> Network:
    fields = [entry.split(":") for entry in call["OPEN"].split(",") if entry]
    ports = {Port(transport, int(number), IPv4Network(source, strict=False)) for transport, number, source in fields}
    return Network(call["NETWORK_OWNER"], call["NETWORK"], call["SUBNET"], sorted(ports))


def line(machine: Machine[Any], call: Call) -> str:
    state = State.RUNNING if machine.state is State.HALTED else machine.state
    reason = call.without_secrets(machine.reason)[:300] if state is State.FAILED else ""
    return f"{machine.identity.name} {state.value} {machine.identity.token} {reason}".strip()


def resource(cloud: Cloud[Any], call: Call) -> Resource | None:
    wanted = call["KIND"], call["ID"]
    return next((each for each in cloud.resources(call["OWNER"]) if (each.kind, each.id) == wanted), None)


def unless_gone(find: Callable[[], Target | None], change: Callable[[Target], object]) -> None:
    """An earlier removal may end at any moment, and the cloud then refuses the change."""
    if target := find():
        try:
            change(target)
        except Exception:
            if find():
                raise


def suspend(cloud: Cloud[Any], machine: Machine[Any]) -> None:
    if machine.state in (State.RUNNING, State.HALTED):
        cloud.suspend(machine)


def start(cloud: Cloud[Any], call: Call) -> None:
    def find() -> Machine[Any] | None:
        try:
            return cloud.find(identity(call))
        except Exception as error:
            # An earlier call may have made the machine, and a refusal would say that there is none.
            explained = cloud.explain(error)
            raise Busy(str(explained)) if isinstance(explained, Refused) else explained from error

    machine = find()
    if machine is None and call["ACTION"] == "wake":
        raise Refused(f"machine {call['NAME']} cannot be resumed because it does not exist")
    if machine is None:
        try:
            cloud.create(identity(call))
            return
        except Exception:
            # Another agent may have been quicker, or the SDK has repeated a request whose reply was lost.
            machine = find()
            if machine is None:
                raise
    if machine.state is State.STOPPING:
        raise Busy(f"machine {call['NAME']} is still stopping")
    if machine.state in (State.SUSPENDED, State.HALTED) or machine.state is State.FAILED and call["ACTION"] == "wake":
        cloud.wake(machine)


def ready(cloud: Cloud[Any], call: Call, *states: State) -> Machine[Any]:
    machine = cloud.find(identity(call))
    if machine and machine.state is State.FAILED:
        raise Refused(f"machine {call['NAME']} has failed: {machine.reason}")
    if machine and machine.state is State.HALTED and State.RUNNING in states:
        raise Refused(f"machine {call['NAME']} has shut itself down; start it in the cloud")
    if machine is None or machine.state not in states:
        raise Busy(f"machine {call['NAME']} is not ready")
    return machine


def create_image(cloud: Cloud[Any], call: Call) -> None:
    for each in cloud.resources(call["OWNER"]):
        if (each.kind, each.name) == ("image", call["IMAGE"]):
            if each.has_failed:
                raise Refused(f"image {each.id} has failed; delete it in the cloud, and try again")
            return
    cloud.create_image(call["IMAGE"], ready(cloud, call, State.SUSPENDED))
