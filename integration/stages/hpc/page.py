"""The web page with an owned node, a pilot and mirrored jobs, as their owner sees it."""

import json
import subprocess

from expectations import eventually, expect
from paths import REPOSITORY
from pilot_site import PilotSite
from world import HOME, World


def read_views(world: World, awaited: dict[str, str]) -> dict[str, str]:
    """The text of each view in ada's browser, as soon as it contains the awaited one."""
    words = ["--local", "--agent", HOME, "--identity", world.folder / "ada.pem", "--pages", REPOSITORY / "agents/web"]
    log = world.home.start("web", "godwit-web", *words, root=True).log
    link = eventually("the link", lambda: [word for word in log.read_text().split() if "#token=" in word])[0]
    folder = REPOSITORY / "integration/scenarios/python/web"
    command = [folder / "tools", "python", "-B", folder / "view_texts.py", link]
    command += [word for pair in awaited.items() for word in pair]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, done.stderr[-3000:])
    return json.loads(done.stdout)


def views(world: World) -> None:
    """The page shows owners, missing features, the end of an allocation, and Slurm's state of a job."""
    site = PilotSite(world, login=("batch.mirror=true",))
    site.set_class()
    site.await_running(site.submit())
    world.submit({"name": "late", "batchScript": "#!/bin/sh\n#SBATCH --begin=now+1hour\n"})
    world.submit({"name": "busy", "batchScript": "#!/bin/sh\nsleep 600\n"})
    awaited = {
        "nodes": "Owned by ada",
        "nodes/ada--login": "No container can run.",
        "machines": "Allocation ends",
        "jobs/late": "Reason: BeginTime",
        "jobs/busy": "is running",
    }
    texts = read_views(world, awaited)
    expect("Pause" in texts["machines"], "the owner of a class has no buttons for it")
    expect("Estimated start" in texts["jobs/late"], f"a pending job shows {texts['jobs/late']}")
    expect(not any(word in texts["jobs/busy"] for word in ("Migrate", "Checkpoint", "Pause")), texts["jobs/busy"])


CHECKS = [views]
