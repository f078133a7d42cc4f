"""The faults, each of which takes several trials from their start to their outcome."""

import os
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from expectations import eventually
from programs.places import home
from programs.run import reference
from programs.trial import Outcome, Plan, Trial

Fault = Callable[[Cluster, list[Trial]], None]

PACE = float(os.environ.get("GODWIT_PACE", "6"))
AT_ONCE = int(os.environ.get("GODWIT_AT_ONCE", "4"))


def perform(trials: list[Trial], *steps: Callable[[Trial], None]) -> None:
    with ThreadPoolExecutor(AT_ONCE) as pool:
        list(pool.map(lambda trial: trial.perform(*steps), trials))


def crash(_: Cluster, trials: list[Trial]) -> None:
    perform(trials, Trial.prepare, Trial.start, Trial.checkpoint, Trial.kill, Trial.speed_up, Trial.judge)


def early_crash(_: Cluster, trials: list[Trial]) -> None:
    perform(trials, Trial.prepare, Trial.start, Trial.kill, Trial.speed_up, Trial.judge)


def migration(_: Cluster, trials: list[Trial]) -> None:
    perform(trials, Trial.prepare, Trial.start, Trial.migrate, Trial.speed_up, Trial.judge)


def lost_node(cluster: Cluster, trials: list[Trial]) -> None:
    """Each job is held at its moment, so that one loss hits them all. The node returns when they have ended."""
    survivor, victim = cluster.nodes.values()
    perform(trials, Trial.prepare)
    cluster.admin("node", "cordon", survivor.name)
    perform(trials, Trial.start, Trial.checkpoint, Trial.hold, Trial.speed_up)
    cluster.admin("node", "undrain", survivor.name)
    perform(trials, Trial.await_copies)
    victim.kill()
    perform(trials, Trial.lose_power)
    # The agents share a disk, so take away what a real node could not read.
    journals = victim.folder / "state/file-journals"
    hidden = journals.rename(cluster.folder / "lost-journals") if journals.exists() else None
    perform(trials, Trial.judge)
    if hidden:
        hidden.rename(journals)
    victim.start()
    eventually("a healthy cluster", lambda: not cluster.ask("status").get("problems"), 120, pause=1)


def inflict(cluster: Cluster, fault: Fault, plans: Sequence[Plan], seconds: float = PACE) -> list[Trial]:
    """On a busy machine a program can end before its fault. It is then repeated more slowly, with an earlier one."""
    home(cluster)
    with ThreadPoolExecutor(AT_ONCE) as pool:
        # One that fails is repeated and reported by its trials.
        for case in {plan.case for plan in plans}:
            pool.submit(reference, cluster, case)
    trials: dict[Plan, Trial] = {}
    for attempt in (1, 2, 3):
        if pending := [plan for plan in plans if plan not in trials or trials[plan].outcome == Outcome.MISSED]:
            trials |= {plan: Trial(cluster, plan, seconds, attempt) for plan in pending}
            fault(cluster, [trials[plan] for plan in pending])
    return list(trials.values())
