"""What the outcomes of trials must be."""

from collections.abc import Callable, Sequence

from expectations import Failure, Late, note
from programs.cases import CORE
from programs.trial import SEED, Outcome, Trial


def is_identical(trial: Trial) -> bool:
    """A log that two jobs share cannot be put back, so a restored job repeats its lines there."""
    if trial.outcome == Outcome.WARNED and trial.plan.fault != "migration":
        return list(trial.differences) == ["shared.log"]
    return trial.outcome == Outcome.IDENTICAL


def is_acceptable(trial: Trial) -> bool:
    """Where others may write too, a warning can be the best that is possible."""
    case, place, fault = trial.plan
    if trial.outcome == Outcome.FAILED_WARNED:
        return (place, fault) == ("mount", "lost node")
    # xz does not delete an open input that has come back under another inode number.
    keeps_input = case.name == "xz-each" and len(trial.differences) == 1 and "as copies" in trial.warnings()
    may_warn = fault != "migration" and (place == "mount" or case.has_neighbour or keeps_input)
    return is_identical(trial) or (may_warn and trial.outcome in (Outcome.WARNED, Outcome.RESTARTED))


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
    same = (Outcome.IDENTICAL, Outcome.RESTARTED)
    return [str(trial.plan) for trial in trials if trial.plan.case in CORE and trial.outcome not in same]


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
