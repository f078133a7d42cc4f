internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Waiting

extension LocalMachine {
    /// Keys that keep machines apart, or by which their remains are found.
    static let ownSettings: Set = [
        "identity.bundle", "listen.address", "cluster.join", "cluster.advertise", "cluster.voter", "folders.state",
        "folders.runtime", "cgroup.parent", "checkpoints.tmpfs",
    ]

    /// Executes the agent only after reading a line, which is sent once its PID is recorded; so no agent runs
    /// untracked.
    private static let gate = #"read -r delay || exit; [ "$delay" = 0 ] || sleep "$delay"; exec "$@" </dev/null"#

    /// Starts its agent in its namespace, which must be there.
    mutating func startAgent(_ program: String, _ launch: Launch, settings: [String], after delay: Duration) throws {
        let identity = "\(folder)/node.pem"
        let configuration = "\(folder)/agent.yaml"
        // The agent replaces it by one with a key of its own.
        if !FileSystem.exists(identity) { try FileSystem.writeAtomically(launch.identity, to: identity, mode: 0o600) }
        let text = """
            identity: {bundle: \(jsonString(identity))}
            listen: {address: \(record.address)}
            cluster: {voter: never}
            folders: {state: \(jsonString(stateFolder)), runtime: \(jsonString(folder + "/run"))}
            cgroup: {parent: \(cgroupParent)}
            metrics: {enabled: false}
            qos: {capacity: \(launch.vcpus.documentText)}
            checkpoints: {tmpfs: \(memoryFolder)}

            """
        try FileSystem.writeAtomically(text, to: configuration, mode: 0o600)
        // nsenter(1) becomes its program; ip-netns(8) would also make a mount namespace, which CRIU refuses.
        var words = ["--net=\(NetworkNamespace.path(title))", BundledPrograms.shell, "-c", Self.gate, "boot"]
        words += [program, "run", "--config", configuration]
        words += launch.seeds.flatMap { ["--join", $0] } + settings.flatMap { ["--set", $0] }
        let environment = Programs.environment(from: ProcessRunner.environment)
        let output = try OwnedDescriptor(opening: log, O_WRONLY | O_CREAT | O_APPEND, mode: 0o600)
        let pipe = try OwnedDescriptor.pipe()
        let pid = try ProcessRunner.spawn(
            ProgramCommand("nsenter", words, environment: environment, workingDirectory: "/", startsSession: true),
            standardInput: pipe.reading.rawValue,
            standardOutput: output.rawValue,
            standardError: output.rawValue
        )
        // Before the child can be reaped, so that its PID cannot have been reused.
        let agent = ProcessIdentity(of: pid)
        try SystemThread.start(name: "godwit-machine") { _ = try? ProcessControl.waitForChild(pid) }
        try enter(.running, process: agent)
        try pipe.writing.write(Array("\(delay > .zero ? "\(delay.inSeconds)" : "0")\n".utf8))
    }

    /// Switches it off: ends its agent, shims and containers, and takes its network away.
    func halt() async throws {
        if let agent {
            Self.send(SIGTERM, to: agent)
            // Time to say goodbye to its peers.
            try await waitUntil(within: .seconds(3), every: .milliseconds(5)) { !agent.isAlive }
        }
        // The shims go first, or they would record an end of their jobs.
        let end = ContinuousClock.now + .seconds(30)
        var left = Set(agent.map { [$0] } ?? [])
        while true {
            left = left.union(try namespaceProcesses()).filter(\.isAlive)
            for process in left { Self.send(SIGKILL, to: process) }
            // Containers with their own network are found only through their cgroup, and frozen ones can only be killed
            // there.
            let slice = try slice()
            for name in try slice.names() { try await slice.cgroup(name).kill() }
            guard let first = left.first else { break }
            guard ContinuousClock.now < end else {
                throw ProviderError(.uncertain, "\(first) of \(record.name) does not end; see /proc/\(first.pid)/stack")
            }
            try await Task.sleep(for: .milliseconds(5))
        }
        try await LocalNetwork.disconnect(self)
    }

    /// Removes all that a halted machine has, but for its record.
    func removeContents() async throws {
        try await slice().remove()
        // As `ContainerLink` names those of the containers of one agent.
        let prefix = "godwit-\(hexDigits(stableHash(stateFolder), count: 6))-"
        let containers = (try? FileSystem.list("\(stateFolder)/containers")) ?? []
        let namespaces = containers.map { prefix + $0 }.filter { FileSystem.exists(NetworkNamespace.path($0)) }
        try await LocalNetwork.remove(namespaces: namespaces)
        Mounts.removeShiftedStages(where: containers.map { prefix + $0 }.contains)
        for place in [folder, memoryFolder] { try Mounts.unmountAll(within: place) }
        try FileSystem.removeAll(memoryFolder)
        for name in try FileSystem.list(folder) where name != Self.recordName {
            try FileSystem.removeAll("\(folder)/\(name)")
        }
    }

    private func slice() throws -> CgroupSlice { try CgroupSlice(in: CgroupHierarchy.detect(), path: cgroupParent) }

    /// The processes in its network namespace.
    private func namespaceProcesses() throws -> [ProcessIdentity] {
        guard let own = FileSystem.status(NetworkNamespace.path(title)) else { return [] }
        func isInside(_ pid: Int32) -> Bool {
            let other = FileSystem.status("/proc/\(pid)/ns/net", followingLinks: true)
            return other?.device == own.device && other?.inode == own.inode
        }
        // Checked again once the identity is known, because the PID may have been reused in between.
        return try FileSystem.list("/proc").compactMap { Int32($0) }.filter(isInside)
            .compactMap { ProcessIdentity(of: $0) }.filter { isInside($0.pid) }
    }

    /// One that has ended needs no signal.
    private static func send(_ signal: Int32, to process: ProcessIdentity) { try? Pidfd(of: process).signal(signal) }
}
