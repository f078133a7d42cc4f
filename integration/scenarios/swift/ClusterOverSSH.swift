import LinuxSystem

/// `godwit cluster` on machines made of namespaces, which have a real sshd and apt, and a stand-in for systemd.
struct ClusterOverSSH: Scenario {
    static let name = "ClusterOverSSH"
    static let promise =
        "one file and one command make a cluster over ssh, also after kills; `upgrade` disturbs no job, jobs continue "
        + "after `suspend` and `resume`, and `destroy` removes only what was made"
    static let isLong = true

    func run(_ run: ScenarioRun) async throws {
        let checks = ["python3", "-B", "integration/scenarios/python/hosts/over_ssh.py"]
        let words = checks + [run.programs, run.folder, "\(run.options.seed)"]
        try await run.runChecks(
            ProgramCommand("integration/harness/python/with-harness", words),
            within: .seconds(1200)
        )
    }
}
