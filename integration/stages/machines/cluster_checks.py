"""Jobs on two machines, of which only the first votes."""

from check import Setting
from expectations import expect, expect_equal
from job_checks import SHUTDOWN_SECONDS
from node import APT, CONTEXTS
from pace import retry

# The default of cluster.partitionTimeout.
LEASE_SECONDS = 30


def join(setting: Setting) -> None:
    """`godwitd init` and `join` set up and start the service, and `godwit join` gives a user access from elsewhere."""
    first, second = setting.cluster(), setting.nodes[1]
    for node in setting.nodes:
        state = node.run("systemctl is-enabled godwitd; systemctl is-active godwitd; stat -c %a /etc/godwit/node.pem")
        expect_equal(f"the service and the key's mode on {node.name}", state.split(), ["enabled", "active", "600"])
    second.run(first.run("godwit user invite remote-$RANDOM") + " --replace")
    expect_equal("the list of voters", second.ask("status")["voters"], [first.name])
    first.expect_no_problem()


def certificates_by_hand(setting: Setting) -> None:
    """Machines also form a cluster with certificates from `godwit ca issue` and the name of the first."""
    first, second = setting.nodes
    for node in setting.nodes:
        if node.has_package():
            node.purge()
        node.install(setting.package)
        setting.afterwards(node, f"{APT} purge godwit; rm -rf {CONTEXTS}")
    first.run(
        "godwit ca init --cluster home; "
        'godwit ca issue --node "$(hostname -s)" --site here --out /etc/godwit/node.pem; '
        'godwit ca issue --user "$(id -un)" --role admin --out ~/.config/godwit/identity.pem; '
        f"rm -f second.pem; godwit ca issue --node {second.name} --site here --out second.pem"
    )
    second.write("/etc/godwit/node.pem", first.run("cat second.pem"))
    second.run(f"sed -i 's/^  join: .*/  join: [{first.name}]/' /etc/godwit/agent.yaml")
    for node in setting.nodes:
        node.start_agent()
    retry(lambda: expect_equal("the number of live nodes", first.ask("status")["health"].get("nodesAlive"), 2))
    first.expect_no_problem()


def whole_life(setting: Setting) -> None:
    """A deadline job is checkpointed, restored, migrated, survives a reboot and ends, always within its limits."""
    first, second = setting.cluster(), setting.nodes[1]
    # A constraint would also forbid the migration.
    setting.afterwards(first, f"godwit node undrain {second.name}")
    first.run(f"godwit node cordon {second.name}")
    job = setting.submit("traveller", objective={"cpuTime": "2m", "frame": "30m"})
    job.expect_counting()
    first.run(f"godwit node undrain {second.name}")
    job.expect_limits()
    expect_equal("the job's node", job.process().node.name, first.name)

    job.checkpoint_and_restore()
    job.expect_limits()

    count = job.expect_counting()
    with job.losing_nothing():
        job.command("migrate", f"--to {second.name}")
        count = job.expect_counting(count)
    job.expect_limits()
    expect_equal("the job's node", job.process().node.name, second.name)

    with job.losing_nothing():
        second.reboot(SHUTDOWN_SECONDS)
        count = job.expect_counting(count, seconds=120)
    job.expect_limits()
    job.expect_accounting()

    job.process().touch("tmp/finish")
    expect_equal("the deadline", job.expect_ended("completed").get("condition"), "met")
    output = job.command("logs", "--tail 1")
    expect(output.startswith(f"finished {count.token} "), f"the job's last line is {output!r}")


def lose_lease(setting: Setting, agent_dies: bool) -> None:
    first, second = setting.cluster(), setting.nodes[1]
    job = setting.submit("frozen", constraints={"node": second.name})
    job.expect_counting()
    retry(job.expect_running)
    process = job.process()
    for node in setting.nodes:
        setting.afterwards(node, "systemctl start godwitd")

    first.run("systemctl stop godwitd")
    if agent_dies:
        # The stop keeps systemd from starting it again.
        second.run(f"kill -KILL {second.agent_process()}; systemctl stop godwitd")
    retry(process.expect_frozen, LEASE_SECONDS + 15)
    count = process.expect_standing_still(5)
    if agent_dies:
        second.run("systemctl start godwitd")
        process.expect_frozen()
        expect_equal("the count after a start of the agent without a lease", process.count(), count)

    first.run("systemctl start godwitd")
    job.expect_counting(count, seconds=90)
    expect_equal("the job's process", job.process(), process)
    job.expect_limits()


def lease(setting: Setting) -> None:
    """A node that loses its lease freezes its job, and thaws the same process when the lease returns."""
    lose_lease(setting, agent_dies=False)


def lease_without_agent(setting: Setting) -> None:
    """The same holds while that node's agent is dead."""
    lose_lease(setting, agent_dies=True)
