"""The peer of the benchmark `tasks`: hyperqueue_peer.py FOLDER PROGRAM COUNT

Prints the tasks per second of three workers, each with all cores, as each of Godwit's three agents has them.
The first figure is with HyperQueue's default of two log files for each task, the second without any log.
"""

import os
import sys
import time

from hyperqueue import Job, LocalCluster


def main(folder: str, program: str, count: str) -> None:
    os.chdir(folder)
    with LocalCluster(server_dir=folder) as cluster:
        for _ in range(3):
            cluster.start_worker()
        client = cluster.client()

        def rate(tasks: int, **streams: None) -> float:
            job = Job()
            for _ in range(tasks):
                job.program([program, "true"], **streams)
            began = time.monotonic()
            client.wait_for_jobs([client.submit(job)])
            return tasks / (time.monotonic() - began)

        # The workers have connected after this.
        rate(100)
        print(rate(int(count)), rate(int(count), stdout=None, stderr=None))


if __name__ == "__main__":
    main(*sys.argv[1:])
