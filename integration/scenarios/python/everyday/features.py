"""EverydayFeatures: checks that disturb no agent, on one cluster. Most are also part of a long scenario."""

from cluster import Cluster, reachable
from datasets.stored_files import own_files
from isolation.tenants import Job, enrol
from isolation.volumes import owners
from services.addresses import stable_address
from services.calls import containers, warm
from services.private_work import MARKER, expect_hidden
from services.routes import named_user
from services.sidecars import sidecar_answers
from services.stacks import ordered_update
from services.updates import rolling


def privacy(cluster: Cluster) -> None:
    """In a new cluster, no agent shows a user the job of another."""
    enrol(cluster, "bo")
    job = Job(cluster, "ada", MARKER)
    job.await_state("running")
    expect_hidden(cluster, job.id, MARKER)


CHECKS = (
    reachable,
    containers,
    warm,
    rolling,
    stable_address,
    ordered_update,
    named_user,
    owners,
    own_files,
    sidecar_answers,
    privacy,
)
