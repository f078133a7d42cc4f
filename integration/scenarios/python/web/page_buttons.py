"""The catalogue, the keyboard, and the buttons that `page_use` leaves out."""

import json
import tarfile
from pathlib import Path

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect
from playwright.sync_api import Page
from web import busy_cluster
from web.tabs import attach_image, confirm, expect_accessible, photograph, script, state_in_title, visit, web


def catalogue(cluster: Cluster) -> None:
    """A file, a sample and a template give their results."""
    with web(cluster) as server:
        busy_cluster.add_tools(cluster)
        page = server.sign_in()
        visit(page, "catalogue/count-words")
        file = {"name": "<b>notes $(x).txt", "mimeType": "text/plain", "buffer": b"a b c d\ne\n"}
        page.get_by_label("Choose files").set_input_files([file])
        page.get_by_label("Unit").select_option("lines")
        page.get_by_role("button", name="Run", exact=True).click()
        page.locator(".results").get_by_text("2", exact=True).wait_for()
        page.get_by_role("link", name=file["name"]).wait_for()
        with page.expect_download() as started:
            page.get_by_role("link", name="Download count.txt").click()
        expect(Path(started.value.path()).read_text() == "2\n", "the download differs from the result")
        page.get_by_role("button", name="abstract.txt").click()
        page.get_by_label("Unit").select_option("words")
        page.get_by_role("button", name="Run", exact=True).click()
        page.locator(".results").get_by_text("3", exact=True).wait_for()
        photograph(page, "light-result")
        expect_accessible(page)
        visit(page, "catalogue/annual-report")
        page.get_by_label("Year").fill("2026")
        page.get_by_role("button", name="Run", exact=True).click()
        page.locator(".results").get_by_text("year 2026").wait_for()


def more(page: Page) -> None:
    page.get_by_text("More", exact=True).click()


def keyboard(cluster: Cluster) -> None:
    """A job is found, unfolded and cancelled with the keyboard, and live updates keep the focus."""
    with web(cluster) as server:
        page = server.sign_in()

        def reach(name: str) -> None:
            for _ in range(80):
                page.keyboard.press("Tab")
                if page.evaluate("(e => e.ariaLabel ?? e.textContent)(document.activeElement)") == name:
                    return
            expect(False, f"the keyboard does not reach {name}")

        array = script(cluster, "/bin/sleep 600", name="keys", array=2)
        busy_cluster.submit(cluster, array)
        reach("Jobs")
        page.keyboard.press("Enter")
        page.get_by_role("button", name="Children of keys").wait_for()
        reach("Children of keys")
        page.keyboard.press("Space")
        page.get_by_role("link", name="keys[1]").wait_for()
        reach("keys")
        busy_cluster.submit(cluster, script(cluster, "true", name="newer"))
        page.get_by_role("link", name="newer").wait_for()
        page.keyboard.press("Enter")
        page.get_by_role("button", name="Cancel job").wait_for()
        reach("Cancel job")
        page.keyboard.press("Enter")
        expect_accessible(page)
        page.keyboard.press("Enter")
        state_in_title(page, "Cancelled").wait_for()


def job_buttons(cluster: Cluster) -> None:
    """Each button of a job has its effect, and a refusal stays in its dialog."""
    with web(cluster) as server:
        page = server.sign_in()
        busy_cluster.submit(cluster, script(cluster, "/bin/sleep 600", name="buttons"))
        busy_cluster.submit(cluster, script(cluster, "true", name="next", after=["buttons"]))
        visit(page, "jobs/next")
        for button, state in [("Hold", "Held"), ("Release", "Queued")]:
            page.get_by_role("button", name=button).click()
            state_in_title(page, state).wait_for()
        more(page)
        confirm(page, "Change", "Save", priority="-7", longestRunSeconds="1h 30m")
        job = cluster.ask("job", "show", "next")["job"]
        expect((job["priority"], job["longestRunSeconds"]) == (-7, 5400), str(job))

        visit(page, "jobs/buttons?tab=checkpoints")
        state_in_title(page, "Running").wait_for()
        page.get_by_role("button", name="Migrate").click()
        page.get_by_label("Node or site").fill("nowhere")
        page.keyboard.press("Enter")
        page.get_by_role("dialog").get_by_role("alert").get_by_text("nowhere").wait_for()
        page.keyboard.press("Escape")
        more(page)
        confirm(page, "Resize", memory="300MiB")
        eventually("the limit", lambda: cluster.ask("job", "show", "buttons")["memoryLimitBytes"] == str(300 << 20))
        more(page)
        page.get_by_role("button", name="Run a command").click()
        page.get_by_role("textbox", name="Command").fill("/bin/sh -c 'echo größe; exit 3'")
        page.keyboard.press("Enter")
        page.get_by_role("dialog").get_by_text("größe", exact=True).wait_for()
        page.get_by_text("Exit code 3").wait_for()
        page.keyboard.press("Escape")
        more(page)
        sample = cluster.folder / "größe $(x).txt"
        sample.write_text("uploaded\n" * 100)
        confirm(page, "Upload a file", "Upload", file=sample, folder="/usr/bin")
        more(page)
        with page.expect_download() as started:
            confirm(page, "Download files", "Download", folder="/usr/bin")
        with tarfile.open(started.value.path()) as archive:
            copy = archive.extractfile(f"./{sample.name}")
            expect("./wc" in archive.getnames(), "the archive lacks a file")
            expect(copy is not None and copy.read() == sample.read_bytes(), "the uploaded file differs")
        confirm(page, "Checkpoint")
        page.get_by_role("button", name="Verify").click()
        page.get_by_text("is intact").wait_for()
        with page.expect_download() as started:
            page.get_by_role("link", name="Export").click()
        exported = Path(started.value.path())
        # Only administrators import checkpoints.
        administrator = server.sign_in(ADMINISTRATOR)
        visit(administrator, "jobs/buttons")
        more(administrator)
        confirm(administrator, "Import a checkpoint", "Import", file=exported)
        expect(any(one["generation"] > 1 for one in cluster.ask("job", "show", "buttons")["checkpoints"]), "nothing was imported")
        more(page)
        confirm(page, "Restore")
        state_in_title(page, "Running").wait_for()
        more(page)
        page.get_by_role("button", name="Pause").click()
        state_in_title(page, "Paused").wait_for()
        page.get_by_role("button", name="Resume").click()
        state_in_title(page, "Running").wait_for()
        confirm(page, "Cancel job")
        confirm(page, "Restart")
        state_in_title(page, "Running").wait_for()

        visit(administrator, "jobs")
        cluster.jobs.append("imported")
        confirm(administrator, "Import a checkpoint", "Import", file=exported, name="imported")
        state_in_title(administrator, "Suspended").wait_for()
        administrator.close()

        visit(page, "submit")
        page.get_by_label("Image, if the file names none").fill("debian:12-slim")
        page.get_by_label("Job file").fill("#!/bin/sh\n#SBATCH --job-name=converted\ntrue\n")
        page.get_by_role("button", name="Convert").click()
        eventually("the conversion", lambda: "name: converted" in page.get_by_label("Job file").input_value())
        page.get_by_label("Job file").fill("")

        for name in ("many-1", "many-2"):
            busy_cluster.submit(cluster, script(cluster, "/bin/sleep 600", name=name))
        visit(page, "jobs?name=many&state=live")
        page.get_by_text("Change all listed").click()
        confirm(page, "Cancel 2 jobs")
        page.get_by_text("No job matches").wait_for()
        expect(cluster.ask("job", "show", "buttons")["job"]["state"] == "running", "an unlisted job was cancelled")


def create_and_remove(page: Page, view: str, button: str, verb: str, **fields: str) -> None:
    visit(page, view)
    confirm(page, button, verb, **fields)
    row = page.get_by_role("row").filter(has_text=fields["name"])
    row.get_by_role("button", name="Remove").click()
    page.get_by_role("dialog").get_by_role("button", name="Remove").click()
    row.wait_for(state="detached")


def other_buttons(cluster: Cluster) -> None:
    """A user changes services, secrets and tokens in the page; an administrator nodes, sites, accounts and queues."""
    busy_cluster.add_machines(cluster)
    with web(cluster) as server:
        page = server.sign_in()
        service = cluster.service("shop")
        visit(page, "submit")
        text = json.dumps(service.document | {"image": attach_image(cluster, page)}).encode()
        page.get_by_label("Open a file").set_input_files([{"name": "shop.json", "mimeType": "", "buffer": text}])
        page.get_by_text("Service shop would be created").wait_for()
        page.get_by_role("button", name="Apply service").click()
        confirm(page, "Scale", minimum="2", maximum="2")
        service.await_ready(2)
        confirm(page, "Restart")
        eventually("the restart", lambda: service.show().get("stableVersion") == 2)
        confirm(page, "Roll back")
        confirm(page, "Remove")
        page.get_by_text("No services").wait_for()

        create_and_remove(page, "secrets", "New secret", "Save", name="password", value="größe")
        visit(page, "tokens")
        page.get_by_role("button", name="New token").click()
        page.get_by_label("What is it for?").fill("pipeline")
        page.keyboard.press("Enter")
        expect(page.get_by_label("Token", exact=True).input_value().startswith("godwit_"), "no token is shown")
        page.keyboard.press("Escape")
        page.close()

        page = server.sign_in(ADMINISTRATOR)
        visit(page, "nodes/south3")
        more(page)
        confirm(page, "Edit labels", "Save", text="disk=ssd")
        page.get_by_text("disk=ssd").wait_for()
        confirm(page, "Drain")
        page.get_by_role("button", name="Undrain").click()
        state_in_title(page, "Alive").wait_for()
        visit(page, "machines")
        confirm(page, "Change", "Save", maximum="3", dayBudget="")
        page.get_by_text("of at most 3").wait_for()
        visit(page, "users")
        page.get_by_role("button", name="Invite a user").click()
        page.get_by_label("Name").fill("bo")
        page.keyboard.press("Enter")
        expect(page.get_by_label("Command", exact=True).input_value().startswith("godwit join "), "no command")
        page.keyboard.press("Escape")
        visit(page, "sites/south")
        confirm(page, "Change", "Save", link="north", limit="500")
        page.get_by_text("500 Mbit/s").first.wait_for()

        period = {"start": "2099-01-01T08:00", "end": "2099-01-01T09:00"}
        create_and_remove(page, "accounts", "New account", "Save", name="pathology", memory="4GiB")
        create_and_remove(page, "queue", "New queue", "Save", name="urgent", time="10m")
        create_and_remove(page, "queue", "New reservation", "Reserve", name="course", **period)
        visit(page, "audit")
        page.get_by_label("Job, node or other words").fill("pathology")
        page.get_by_role("cell", name="pathology").first.wait_for()
        page.get_by_role("button", name="Sign out").click()
        page.get_by_role("heading", name="Sign in").wait_for()


CHECKS = [catalogue, keyboard, job_buttons, other_buttons]
