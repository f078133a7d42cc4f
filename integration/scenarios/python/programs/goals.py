"""What the outcomes of trials must be."""

from collections.abc import Callable, Sequence

from expectations import Failure, Late, note
from programs.cases import CORE
from programs.trial import SEED, Outcome, Trial


def is_identical(trial: Trial) -> bool:
    """A restored job repeats its lines in a log that it shares, which its owner has accepted."""
    return trial.outcome == Outcome.IDENTICAL or (trial.outcome == Outcome.ACCEPTED and trial.plan.fault != "migration")


def expect_all(trials: Sequence[Trial], goal: Callable[[Trial], bool]) -> None:
    bad = [trial for trial in trials if not goal(trial)]
    for trial in trials:
        if trial in bad:
            note(trial.evidence())
        elif trial.warnings():
            note(f"{trial.plan}: {trial.outcome} ({', '.join(trial.events)}): {trial.warnings()}")
    if bad:
        kind = Late if all(trial.outcome in (Outcome.STUCK, Outcome.MISSED) for trial in bad) else Failure
        raise kind(f"GODWIT_SEED={SEED}: " + ", ".join(f"{trial.plan} {trial.outcome}" for trial in bad))


def differing_core(trials: Sequence[Trial]) -> list[str]:
    return [str(trial.plan) for trial in trials if trial.plan.case in CORE and not is_identical(trial)]


def print_table(trials: Sequence[Trial]) -> None:
    columns: dict[str, dict[str, Trial]] = {}
    for trial in trials:
        columns.setdefault(f"{trial.plan.fault}, {trial.plan.place}", {})[trial.plan.case.name] = trial
    rows = [[f"GODWIT_SEED={SEED}", *columns]]
    for name in dict.fromkeys(trial.plan.case.name for trial in trials):
        rows.append([name, *(column[name].outcome if name in column else "-" for column in columns.values())])
    cores = [[trial for trial in column.values() if trial.plan.case in CORE] for column in columns.values()]
    rows.append(["identical, core", *(f"{len(core) - len(differing_core(core))} of {len(core)}" for core in cores)])
    for row in rows:
        note("".join(f"{cell:20}" for cell in row).rstrip())
