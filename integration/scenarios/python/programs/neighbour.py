"""A second job in the folder of the one that is disturbed. Nothing that it writes may be lost."""

from expectations import expect
from programs.job import Job
from programs.places import Place

SCRIPT = """
echo >/tmp/neighbour-writes
until [ -e shared.log ]; do sleep 0.2; done
while [ -s /tmp/neighbour-writes ]; do
    echo neighbour $((++count)) >>shared.log
    echo neighbour $count >>neighbour$((count / 8))
    sleep 0.25
done
echo $count
"""


class Neighbour:
    def __init__(self, place: Place) -> None:
        self.folder = place.folder
        keys = place.keys | {"constraints": {"node": place.cluster.ingress.name}}
        self.job = Job.submit(place.cluster, f"{place.name}-neighbour", SCRIPT, keys)
        self.job.watch("its start", lambda: (self.job.container().root / "tmp/neighbour-writes").read_text())

    def check_and_remove(self) -> None:
        """Ends it and takes out what it wrote, which leaves the files of the other job."""
        with (self.job.container().root / "tmp/neighbour-writes").open("r+") as mark:
            mark.truncate()
        self.job.await_completion()
        written = [f"neighbour {number + 1}\n" for number in range(int(self.job.command("logs")))]
        files = sorted(self.folder.glob("neighbour*"), key=lambda file: (len(file.name), file.name))
        own = [line for file in files for line in file.read_text().splitlines(keepends=True)]
        expect(own == written, f"the other job wrote {len(written)} lines, and its own files have {len(own)}")
        lines = (self.folder / "shared.log").read_text().splitlines(keepends=True)
        shared = [line for line in lines if line.startswith("neighbour")]
        expect(shared == written, f"the other job wrote {len(written)} lines, and shared.log has {len(shared)}")
        (self.folder / "shared.log").write_text("".join(line for line in lines if line not in shared))
        for file in files:
            file.unlink()
