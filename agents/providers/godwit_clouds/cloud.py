"""What each cloud has to implement."""

import hashlib
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum
from ipaddress import IPv4Network
from typing import Generic, Literal, NamedTuple, TypeVar

from .call import Refused

Record = TypeVar("Record")
Kind = Literal["address", "image", "router", "subnet", "firewall", "network"]


def cloud_name(owner: str, name: str, *details: str) -> str:
    """A name that only this owner uses. Requests for it can be repeated, since a cloud keeps names unique."""
    digest = hashlib.sha256("\n".join([owner, name, *details]).encode()).hexdigest()
    return f"godwit-{name[:36].lower().rstrip('-')}-{digest[:16]}"


class Identity(NamedTuple):
    owner: str
    name: str
    token: str

    @property
    def is_valid(self) -> bool:
        """False if somebody has edited the tags. Printing such a machine would invalidate the whole list."""
        return bool(re.fullmatch("[A-Za-z0-9][A-Za-z0-9-]{0,62} [0-9a-f]{16}", f"{self.name} {self.token}"))


class State(Enum):
    RUNNING = "running"
    # Shut down from inside, and still billed. It is listed as running, so that Godwit stops it.
    HALTED = "halted"
    STOPPING = "stopping"
    SUSPENDED = "suspended"
    FAILED = "failed"


@dataclass(frozen=True)
class Machine(Generic[Record]):
    identity: Identity
    state: State
    record: Record
    reason: str = ""


class Port(NamedTuple):
    transport: str
    number: int
    source: IPv4Network


@dataclass(frozen=True)
class Network:
    owner: str
    name: str
    subnet: str
    ports: list[Port]

    def require_subnet(self, existing: str) -> None:
        if existing != self.subnet:
            raise Refused(f"network {self.name} has the addresses {existing}, which cannot change; write {existing}")


@dataclass(frozen=True)
class Resource:
    kind: Kind
    name: str
    id: str
    remove: Callable[[], object]
    is_ready: bool = True
    has_failed: bool = False


class Cloud(ABC, Generic[Record]):
    """The requests of one cloud. The rules that make them safe to repeat are in `actions`."""

    @abstractmethod
    def explain(self, error: Exception) -> Exception:
        """Turns an error of the SDK into `Refused` or `Busy`, and returns any other unchanged."""

    @abstractmethod
    def machines(self, owner: str) -> Iterator[Machine[Record]]:
        """Yields each of the owner's machines once."""

    @abstractmethod
    def find(self, identity: Identity) -> Machine[Record] | None: ...

    @abstractmethod
    def create(self, identity: Identity) -> None:
        """Creates a machine. It may fail if another call has just done so."""

    @abstractmethod
    def wake(self, machine: Machine[Record]) -> None: ...

    @abstractmethod
    def suspend(self, machine: Machine[Record]) -> None: ...

    @abstractmethod
    def destroy(self, machine: Machine[Record]) -> None: ...

    @abstractmethod
    def create_network(self, network: Network) -> dict[str, str]:
        """Returns the options that put a machine into the network."""

    @abstractmethod
    def publish(self, machine: Machine[Record], network: Network) -> None: ...

    @abstractmethod
    def addresses(self, machine: Machine[Record]) -> list[str]:
        """Returns the private address, if there is one yet, and then the public one of a published machine."""

    @abstractmethod
    def route(self, destination: str, machine: Machine[Record], network: Network) -> None: ...

    @abstractmethod
    def create_image(self, name: str, machine: Machine[Record]) -> None: ...

    @abstractmethod
    def resources(self, owner: str) -> Iterator[Resource]: ...
