"""The relocatable archive in an empty root file system and on Debian 11, whose C library is too old for Godwit."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

from expectations import eventually, expect
from machine import CACHE, Machine, build_archive, start_alone
from paths import WORKLOADS
from rootless_node import COUNTER, Client, make_image
from world import USER, World

# A chroot would forbid user namespaces.
ENTER = """
mount --bind "$1" "$1" && cd "$1"
mkdir -p proc sys dev old && mkdir -p -m 1777 tmp var/tmp
for folder in proc sys dev; do mount --rbind "/$folder" "$folder"; done
pivot_root . old
"$2/lib/ld.so" --library-path "$2/lib" /old/bin/umount --no-mtab --lazy /old
"""
PLACE = Path("/home/user/my programs")


def prepare(world: World) -> None:
    """The archive is built, and a registry serves an image."""
    folder = world.folder
    build_archive(world).rename(folder / "archive.tar.gz")
    make_image(world)
    script = """
        umoci init --layout layout && umoci new --image layout:1 && umoci raw add-layer --image layout:1 image.tar
        mkdir images && xz -0 <image.tar >images/root.tar.xz && mksquashfs image images/root.sif -quiet -no-progress
        skopeo copy --quiet oci:layout:1 docker-archive:images/docker.tar && gzip images/docker.tar
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=registry \
            -addext subjectAltName=IP:127.0.0.1 -keyout registry.key -out registry.crt
        """
    world.home.run("sh", "-ec", script, root=True)
    world.home.start("registry", sys.executable, WORKLOADS / "registry.py", folder, root=True)
    eventually("the registry", (folder / "address").exists)
    script = """
        gpg --quiet --batch --passphrase '' --quick-generate-key signer rsa2048 sign never
        gpg --export --armor >images/key.asc
        digest=$(jq -r '.manifests[0].digest[7:]' layout/index.json)
        mkdir -p "images/signatures/team/app@sha256=$digest"
        skopeo standalone-sign "layout/blobs/sha256/$digest" "$(cat address)/team/app:1" \\
            "$(gpg --with-colons --list-keys | awk -F: '$1 == "fpr" { print $10; exit }')" \\
            --output "images/signatures/team/app@sha256=$digest/signature-1"
        """
    world.home.run("sh", "-ec", script, root=True)


def boot(world: World, root: Path) -> Machine:
    """Unpacks the archive in the account's home, and gives the machine no other programs than its own."""
    home = root / "home/user"
    shutil.copytree(world.folder / "images", home)
    (home / PLACE.name).mkdir()
    archive = world.folder / "archive.tar.gz"
    subprocess.run(["tar", "-xf", archive, "--strip-components=1", "-C", home / PLACE.name], check=True)
    # Only the archive's own certificates are there, so the registry must be among them.
    with (home / PLACE.name / "share/ca-certificates.crt").open("a") as bundle:
        bundle.write((world.folder / "registry.crt").read_text())
    subprocess.run(["chown", "-R", f"{USER}:", home], check=True)
    machine = Machine(world, ENTER, root, PLACE, home=PLACE.parent)
    machine.path = f"{PLACE}/bin:/usr/bin:/bin"
    return machine


def expect_images(world: World, client: Client) -> None:
    registry = (world.folder / "address").read_text().strip()
    images = ["./root.sif", "./docker.tar.gz", {"rootfsArchive": "root.tar.xz"}, f"docker://{registry}/team/app:1"]
    for number, image in enumerate(images):
        job = client.start(f"image-{number}", "cat /data/old/file", image=image)
        job.ended()
        expect(job.lines() == ["of the image"], f"{image} printed {job.lines()}")
    requests = (world.folder / "requests").read_text()
    expect("HEAD " in requests, f"libcurl has not reached the registry: {requests}")
    (world.folder / "requests").unlink()
    # skopeo checks the signature with the archive's gpg.
    rule = ("access", "images", "add", f"{registry}/team", "--key", "key.asc")
    client.run(*rule, "--signatures", f"file://{PLACE.parent}/signatures")
    client.start("signed", "true", image=images[-1]).ended()
    client.run("access", "images", "add", PLACE.parent)


def expect_working(world: World, root: Path, port: int) -> None:
    machine = boot(world, root)
    report = machine.run("godwitd", "doctor", status=None)
    expect("Usage" not in report and str(PLACE) in report, f"doctor finds no program of the archive: {report}")
    client, agent = start_alone(machine, root.name, port)
    world.cleanups.append(agent.kill)
    expect_images(world, client)
    job = client.start("counter", COUNTER, image="./root.sif", checkpoint={"portable": True})
    job.expect_counting()
    expect(job.do("exec", "--", "cat", "/data/old/file") == "of the image\n", "`job exec` does not work")
    job.do("checkpoint", "--stop")
    job.do("restore")
    agent.kill()
    agent.start()
    eventually("the agent", job.summary)
    job.expect_counting()
    client.start("nightly", "true", image="./root.sif", schedule={"when": "@daily", "zone": "Europe/Oslo"})
    page = machine.start(f"{root.name}-web", "godwit", "web", "--no-open")
    world.cleanups.append(page.kill)
    link = eventually("the page", lambda: [word for word in page.log.read_text().split() if "http://" in word])[0]
    expect("<html" in world.home.run("curl", "--fail", "--noproxy", "*", link.split("#")[0]), "the page is missing")


def empty_root(world: World) -> None:
    """With no shell, C library or /etc, an ordinary user runs every kind of image, checkpoints, and opens the page."""
    expect_working(world, world.folder / "empty", 7430)


def unpack_debian(root: Path) -> Path:
    expect((CACHE / "bullseye.tar").exists(), "Debian 11 is missing; run integration/stages/hpc/install")
    root.mkdir()
    subprocess.run(["tar", "-xf", CACHE / "bullseye.tar", "-C", root], check=True)
    expect(list(root.glob("lib/*/libc-2.31.so")), "this is not Debian 11")
    return root


def debian_11(world: World) -> None:
    """The same works beside the older libraries and programs of Debian 11."""
    expect_working(world, unpack_debian(world.folder / "bullseye"), 7440)


def as_root(world: World) -> None:
    """Root's agent runs from the archive on Debian 11, with cgroups and the checkpoints of runc."""
    machine = boot(world, unpack_debian(world.folder / "root"))
    settings = ["listen.address=127.0.0.1", f"cgroup.parent=/{world.folder.name}-root"]
    words = [word for setting in settings for word in ("--set", setting)]
    machine.run("godwitd", "init", "--name", "root", "--port", 7450, "--folder", "/node", *words, root=True)
    world.cleanups.append(machine.start("root", "godwitd", "run", "--config", "/node/agent.yaml", root=True).kill)
    client = Client(world, machine, {}, root=True)
    eventually("the node", lambda: "alive" in json.dumps(client.ask("node", "list")), 90)
    job = client.start("counter", COUNTER, image="./root.sif")
    job.expect_counting()
    job.do("checkpoint", "--stop")
    job.do("restore")
    job.expect_counting()
    job.do("cancel", "--grace", "1ms")
    job.ended("cancelled")


def licences_and_copies(world: World) -> None:
    """Each bundled project has its licence and source, and a program that is copied out says what to do."""
    machine = boot(world, world.folder / "other")
    top = world.folder / "other" / PLACE.relative_to("/")
    for notices in ("tools", "criu", "wireguard"):
        sources = [line.split()[0] for line in (top / "share/licences" / notices / "sources").read_text().splitlines()]
        missing = [name for name in sources if not (top / "share/licences" / notices / f"{name}.copyright").exists()]
        expect(sources and not missing, f"{notices} lacks the licences of {missing}")
        wanted = {"runc", "glibc", "openssl", "curl", "golang-github-containers-image"} if notices == "tools" else set()
        expect(wanted <= set(sources), f"{wanted - set(sources)} are not listed")
    (top.parent / "link").symlink_to(PLACE / "bin/godwit")
    machine.run(PLACE.parent / "link", "--version")
    shutil.copy(top / "bin/godwit", top.parent / "copy")
    expect("link to its programs" in machine.run(PLACE.parent / "copy", status=127), "a copy does not explain itself")


CHECKS = [empty_root, debian_11, as_root, licences_and_copies]
