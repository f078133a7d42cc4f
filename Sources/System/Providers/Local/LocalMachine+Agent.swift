internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Waiting

extension LocalMachine {
    /// The agent settings that cannot be overridden, because they isolate the machines or are needed for cleanup.
    static let reservedSettings: Set = [
        "identity.bundle", "listen.address", "cluster.join", "cluster.advertise", "cluster.voter", "folders.state",
        "folders.runtime", "cgroup.parent", "checkpoints.tmpfs",
    ]

    /// A script that waits for a line on standard input before it executes the agent.
    ///
    /// The line is sent once the PID is recorded, so no agent runs untracked.
    private static let startScript = #"read -r delay || exit; [ "$delay" = 0 ] || sleep "$delay"; exec "$@" </dev/null"#

    /// Starts the machine's agent in its network namespace, which must already exist.
    mutating func startAgent(
        _ program: String,
        _ launch: LaunchParameters,
        settings: [String],
        after delay: Duration
    ) throws {
        let identityFile = "\(folder)/node.pem"
        let configuration = "\(folder)/agent.yaml"
        // Keep an existing identity file, because the agent replaces the initial key with a key of its own.
        if !FileSystem.exists(identityFile) {
            try FileSystem.writeAtomically(launch.identity, to: identityFile, mode: 0o600)
        }
        let text = """
            identity: {bundle: \(jsonString(identityFile))}
            listen: {address: \(record.address)}
            cluster: {voter: never}
            folders: {state: \(jsonString(stateFolder)), runtime: \(jsonString(folder + "/run"))}
            cgroup: {parent: \(cgroupParent)}
            metrics: {enabled: false}
            qos: {capacity: \(launch.vcpus.documentText)}
            checkpoints: {tmpfs: \(tmpfsFolder)}

            """
        try FileSystem.writeAtomically(text, to: configuration, mode: 0o600)
        // nsenter(1) execs the program directly. ip-netns(8) would also create a mount namespace, which CRIU refuses.
        var arguments = [
            "--net=\(NetworkNamespace.path(resourceName))", BundledPrograms.shell, "-c", Self.startScript, "boot",
        ]
        arguments += [program, "run", "--config", configuration]
        arguments += launch.seeds.flatMap { ["--join", $0] } + settings.flatMap { ["--set", $0] }
        let environment = Programs.environment(from: ProcessRunner.environment)
        let output = try OwnedDescriptor(opening: log, O_WRONLY | O_CREAT | O_APPEND, mode: 0o600)
        let pipe = try OwnedDescriptor.pipe()
        let pid = try ProcessRunner.spawn(
            ProgramCommand("nsenter", arguments, environment: environment, workingDirectory: "/", startsSession: true),
            standardInput: pipe.reading.rawValue,
            standardOutput: output.rawValue,
            standardError: output.rawValue
        )
        // Read the identity before the child can be reaped, so that its PID cannot have been reused.
        let agent = ProcessIdentity(of: pid)
        try SystemThread.start(name: "godwit-machine") { _ = try? ProcessControl.waitForChild(pid) }
        try enter(.running, process: agent)
        try pipe.writing.write(Array("\(delay > .zero ? "\(delay.inSeconds)" : "0")\n".utf8))
    }

    /// Simulates a power-off: kills the machine's agent, shims and containers, and removes its network.
    func powerOff() async throws {
        if let agent {
            Self.send(SIGTERM, to: agent)
            // Give the agent time to notify its peers.
            try await waitUntil(within: .seconds(3), every: .milliseconds(5)) { !agent.isAlive }
        }
        // Kill the shims (the containers' supervisor processes) before their containers. Otherwise the shims would
        // record the jobs as exited.
        let deadline = ContinuousClock.now + .seconds(30)
        var survivors = Set(agent.map { [$0] } ?? [])
        while true {
            survivors = survivors.union(try namespaceProcesses()).filter(\.isAlive)
            for process in survivors { Self.send(SIGKILL, to: process) }
            // Containers with their own network are found only through their cgroup, and frozen containers can be
            // killed only through it.
            let slice = try slice()
            for name in try slice.names() { try await slice.cgroup(name).kill() }
            guard let first = survivors.first else { break }
            guard ContinuousClock.now < deadline else {
                throw ProviderError(.uncertain, "\(first) of \(record.name) does not end; see /proc/\(first.pid)/stack")
            }
            try await Task.sleep(for: .milliseconds(5))
        }
        try await LocalNetwork.disconnect(self)
    }

    /// Removes a halted machine's cgroups, mounts and files, except its record.
    func removeContents() async throws {
        try await slice().remove()
        // This must match how `ContainerLink` names the network namespaces of an agent's containers.
        let prefix = "godwit-\(hexDigits(stableHash(stateFolder), count: 6))-"
        let containers = (try? FileSystem.list("\(stateFolder)/containers")) ?? []
        let namespaces = containers.map { prefix + $0 }.filter { FileSystem.exists(NetworkNamespace.path($0)) }
        try await LocalNetwork.remove(namespaces: namespaces)
        Mounts.removeStagedMounts(where: containers.map { prefix + $0 }.contains)
        for path in [folder, tmpfsFolder] { try Mounts.unmountAll(within: path) }
        try FileSystem.removeAll(tmpfsFolder)
        for name in try FileSystem.list(folder) where name != Self.recordName {
            try FileSystem.removeAll("\(folder)/\(name)")
        }
    }

    private func slice() throws -> CgroupSlice { try CgroupSlice(in: CgroupHierarchy.detect(), path: cgroupParent) }

    /// The processes in the machine's network namespace.
    private func namespaceProcesses() throws -> [ProcessIdentity] {
        guard let namespace = FileSystem.status(NetworkNamespace.path(resourceName)) else { return [] }
        func isInside(_ pid: Int32) -> Bool {
            let other = FileSystem.status("/proc/\(pid)/ns/net", followingLinks: true)
            return other?.device == namespace.device && other?.inode == namespace.inode
        }
        // Checked again once the identity is known, because the PID may have been reused in between.
        return try FileSystem.list("/proc").compactMap { Int32($0) }.filter(isInside)
            .compactMap { ProcessIdentity(of: $0) }.filter { isInside($0.pid) }
    }

    /// Sends a signal, ignoring a process that has already exited.
    private static func send(_ signal: Int32, to process: ProcessIdentity) { try? Pidfd(of: process).signal(signal) }
}
