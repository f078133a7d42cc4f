import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import NIO
import ResourceSamples
import TLS

/// An agent with folders, ports, certificates and a cgroup of its own: a private cluster of one unless it is told
/// otherwise.
actor AgentProcess {
    /// Its folder's name; with a membership its node's name, too.
    nonisolated let name: String
    nonisolated let folder: String
    nonisolated let host: String
    nonisolated let port: Int
    nonisolated let stateFolder: String
    nonisolated let cgroupParent: String
    nonisolated let authority: CertificateAuthority
    /// Who issues users; the agent's own authority unless it was told otherwise.
    nonisolated let users: CertificateAuthority
    nonisolated let run: ScenarioRun
    private let arguments: [String]
    private let namespace: String?
    /// Where its program and that of its containers are; another folder is another build.
    private(set) var programs: String
    private var buildSettings: [String] = []
    private var environment: [String] = []
    private(set) var pid: Int32?
    private let installer: NodeInstaller
    /// What the administrator has yet to type, if this agent founds a cluster.
    private var firstCommands: [String]

    /// Starts nothing; the node is set up before its first start.
    init(
        _ run: ScenarioRun,
        name: String = "agent",
        stateFolder: String? = nil,
        membership: AgentMembership? = nil
    ) throws {
        self.run = run
        self.name = name
        folder = run.folder + "/" + name
        (host, namespace) = (membership?.place?.address ?? "127.0.0.1", membership?.place?.namespace)
        // In a namespace of its own nothing else has ports.
        port = namespace == nil ? try Self.freePort() : 7420
        programs = run.programs
        firstCommands = membership?.seed == nil ? run.setup.commands(allowing: run.folder) : []
        cgroupParent = "/godwit-scenario-\(getpid())-\(name)"
        try FileSystem.createFolder(folder, mode: 0o700)
        let authority: CertificateAuthority =
            try membership?.authority ?? .create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        self.authority = authority
        users = membership?.users ?? authority
        self.stateFolder = stateFolder ?? folder + "/state"
        var settings = [
            "identity.bundle=\(folder)/node.pem", "listen.address=\(host)", "listen.port=\(port)",
            "folders.state=\(self.stateFolder)", "folders.runtime=\(folder)/run", "cgroup.parent=\(cgroupParent)",
            "metrics.enabled=false", "checkpoints.tmpfs=/dev/shm\(cgroupParent)", "checkpoints.minimumFree=1MiB",
            "log.level=debug",
        ]
        if let issuer = membership?.issuer { settings.append("identity.issuer=\(issuer)") }
        if let lease = membership?.partitionTimeout { settings.append("cluster.partitionTimeout=\(lease.inSeconds)s") }
        installer = NodeInstaller(
            run: run,
            node: membership == nil ? "n1" : name,
            folder: folder,
            membership: membership ?? AgentMembership(authority: authority),
            settings: settings
        )

        var overrides = membership?.settings ?? []
        if membership?.seed != nil, ProcessRunner.environmentVariable("GODWIT_VIEWS") == "1" {
            overrides.append("cluster.voter=never")
        }
        arguments =
            ["run", "--config", folder + "/agent.yaml"] + (membership?.seed.map { ["--join", $0] } ?? [])
            + overrides.flatMap { ["--set", $0] }
    }

    /// Uses the programs of another build from its next start on, with settings that not every build knows.
    func use(programs: String, settings: [String] = []) { (self.programs, buildSettings) = (programs, settings) }

    /// Has it and the programs that it runs read their configuration from this folder, from its next start on.
    func use(home: String) { environment = ["HOME=\(home)"] }

    /// Adds environment variables and settings, from its next start on.
    func add(variables: [String], settings: [String]) {
        environment += variables
        buildSettings += settings
    }

    /// Has its clock go wrong from its next start on.
    func putClockAhead() async throws {
        try await ScenarioNetwork.mustRun(
            "cc",
            ["-shared", "-fPIC", "-o", folder + "/ahead.so", "integration/fixtures/workloads/ahead.c"]
        )
        environment = ["LD_PRELOAD=\(folder)/ahead.so"]
    }

    /// Starts the agent and returns when it answers.
    func start(within limit: Duration = .seconds(20)) async throws {
        try await launch()
        _ = try await run.eventually("an answer of the agent \(name)", within: limit) {
            try self.requireAlive()
            let client = try await self.connect()
            _ = try await client.call(.status)
            await client.close()
            return true
        }
        while !firstCommands.isEmpty {
            try await asCluster.admin.done(firstCommands.removeFirst(), of: programs, asking: self)
        }
    }

    /// Starts the agent and waits for nothing.
    func launch() async throws {
        let log = try OwnedDescriptor(opening: folder + "/agent.log", O_WRONLY | O_CREAT | O_APPEND)
        // nsenter(1) becomes the agent; ip-netns(8) would also make a mount namespace, which CRIU refuses.
        let enter = namespace.map { ["nsenter", "--net=/run/netns/\($0)"] } ?? []
        let proxy = buildSettings.filter { $0.hasPrefix("cluster.proxy=") }
        if !FileSystem.exists(folder + "/agent.yaml") {
            try await installer.install(with: enter + [programs + "/godwitd"], adding: proxy)
        }
        let variables = environment.isEmpty ? [] : ["env"] + environment
        let words = enter + variables + [programs + "/godwitd"] + arguments + buildSettings.flatMap { ["--set", $0] }
        let started = try ProcessRunner.spawn(
            try ServiceManager.command(words, folder: folder),
            standardOutput: log.rawValue,
            standardError: log.rawValue
        )
        pid = started
        // Where the kernel shares processors among sessions, the niceness of an urgent scenario counts only so.
        let niceness = getpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0)
        if niceness != 0 { try? FileSystem.writeValue("\(niceness)", to: "/proc/\(started)/autogroup") }
    }

    /// Waits until the agent ends by itself; returns its exit status.
    func ending(within limit: Duration) async throws -> Int32 {
        guard let pid else { throw Broken("the agent \(name) was not started") }
        let status: Int32 = try await run.eventually("the end of the agent \(name) by itself", within: limit) {
            var status: Int32 = 0
            return unsafe waitpid(pid, &status, WNOHANG) == pid ? status : nil
        }
        self.pid = nil
        // As wait(2) tells it: a signal in the lowest seven bits, else the exit status above them.
        try expect(status & 0x7f == 0, "the agent \(name) ended by signal \(status & 0x7f)")
        return status >> 8 & 0xff
    }

    private func requireAlive() throws {
        guard let pid else { throw Broken("the agent \(name) was not started") }
        var status: Int32 = 0
        if unsafe waitpid(pid, &status, WNOHANG) == pid {
            self.pid = nil
            let log = (try? logLines()) ?? []
            throw Broken("the agent \(name) ended: \(log.suffix(3).joined(separator: " | "))")
        }
    }

    /// Stops the process where it is, as a machine that is overwhelmed would, until it is told to go on.
    func pause() throws {
        try requireAlive()
        if let pid { kill(pid, SIGSTOP) }
    }

    /// Lets the process go on.
    func goOn() throws {
        try requireAlive()
        if let pid { kill(pid, SIGCONT) }
    }

    /// What it has logged since its first start.
    nonisolated func logLines() throws -> [Substring] {
        try FileSystem.readText(folder + "/agent.log", limit: 256 << 20).split(separator: "\n")
    }

    /// Sends a signal and waits until the process is gone.
    func end(_ signal: Int32) async throws {
        guard let pid else { return }
        kill(pid, signal)
        let began = ContinuousClock.now
        var status: Int32 = 0
        while unsafe waitpid(pid, &status, WNOHANG) == 0 {
            guard began.duration(to: .now) < .seconds(30) else {
                throw OutOfTime("the agent \(name) did not end within 30 s")
            }
            try await Task.sleep(for: .milliseconds(2))
        }
        self.pid = nil
    }

    /// Credentials of a new user, by default with the scenario's role.
    nonisolated func credentials(
        _ user: String = ClusterSetup.user,
        _ right: AccessRole? = nil,
        of authority: CertificateAuthority? = nil
    ) throws -> Credentials {
        let issuer = authority ?? users
        return Credentials(
            identity: try issuer.issueUser(UserID(rawValue: user), right: right ?? run.setup.role, now: WallClock.now())
                .trusting([
                    self.authority.certificate
                ]),
            agents: [AgentAddress(host: host, port: port)]
        )
    }

    /// A connection; close it.
    nonisolated func connect(
        _ user: String = ClusterSetup.user,
        _ right: AccessRole? = nil,
        within limit: Duration = .seconds(5)
    ) async throws -> ControlClient {
        try await ControlClient.connect(
            try credentials(user, right),
            software: "integration",
            connectTimeout: limit,
            group: Self.group
        )
    }

    static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    /// The cgroups of this agent's containers, by name.
    nonisolated func containerNames() throws -> [String] {
        let slice = try CgroupSlice(in: try CgroupHierarchy.detect(), path: cgroupParent)
        return try slice.names()
    }

    /// The processes of one of this agent's containers.
    nonisolated func processes(in container: String) throws -> [Int32] {
        try CgroupSlice(in: try CgroupHierarchy.detect(), path: cgroupParent).cgroup(container).processes()
    }

    /// The processes of a job's container.
    nonisolated func processes(of job: String) throws -> [Int32] {
        let slice = try CgroupSlice(in: try CgroupHierarchy.detect(), path: cgroupParent)
        return try slice.names().filter { $0.hasPrefix(job + "-") }.flatMap { try slice.cgroup($0).processes() }
    }

    /// The processes of a job's containers that are not frozen.
    nonisolated func runningProcesses(of job: String) throws -> [Int32] {
        let slice = try CgroupSlice(in: try CgroupHierarchy.detect(), path: cgroupParent)
        return try slice.names().filter { $0.hasPrefix(job + "-") }.map { try slice.cgroup($0) }
            .filter { (try? $0.isFrozen()) != true }.flatMap { try $0.processes() }
    }

    /// The processes of a job's container, as soon as the program `counter` is among them: its init is there first.
    nonisolated func counting(_ job: String) async throws -> [Int32] {
        try await run.eventually("a running container") {
            let found = try processes(of: job)
            return found.contains { (try? FileSystem.readLine("/proc/\($0)/comm")) == "counter" } ? found.sorted() : nil
        }
    }

    /// The cgroup of a job's only container.
    nonisolated func cgroup(of job: String) throws -> Cgroup {
        let slice = try CgroupSlice(in: try CgroupHierarchy.detect(), path: cgroupParent)
        let names = try slice.names().filter { $0.hasPrefix(job + "-") }
        guard let name = names.first, names.count == 1 else { throw Broken("job \(job) has \(names.count) containers") }
        return try slice.cgroup(name)
    }

    /// A port that nothing uses, for TCP and UDP.
    ///
    /// Below the range from which the kernel takes ports of outgoing connections, so that an agent that starts again
    /// finds its own free.
    static func freePort() throws -> Int {
        for _ in 0..<1000 {
            let port = UInt16.random(in: 20_000..<32_000)
            // Reserved first: the probe binds the port, which could keep its owner from binding it.
            guard reserve(Int(port), among: "ports") else { continue }
            if isFree(port, Int32(SOCK_STREAM.rawValue)), isFree(port, Int32(SOCK_DGRAM.rawValue)) {
                return Int(port)
            }
        }
        throw Broken("there is no free port from 20000 to 31999")
    }

    private static func isFree(_ port: UInt16, _ kind: Int32) -> Bool {
        let descriptor = socket(AF_INET, kind, 0)
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        return unsafe withUnsafePointer(to: &address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
                unsafe bind(descriptor, raw, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }

    /// Kills the processes whose command line has this folder in it; returns how many there were.
    private static func killProcesses(naming folder: String) -> Int {
        let found = ((try? FileSystem.list("/proc")) ?? []).compactMap { Int32($0) }.filter {
            $0 != getpid() && (try? FileSystem.readText("/proc/\($0)/cmdline"))?.contains(folder) == true
        }
        for pid in found {
            // A killed agent leaves the file of its name server.
            let names = (try? FileSystem.readText("/proc/\(pid)/cmdline"))?.firstMatch(of: /\/run\/godwit-names-[\w-]+/)
            kill(pid, SIGKILL)
            guard let names else { continue }
            for suffix in ["", ".servers", ".log"] { try? FileSystem.removeAll(String(names.0) + suffix) }
        }
        return found.count
    }

    /// Ends every process, mount and cgroup that belongs to agents below a folder which this process made, or another
    /// that is gone.
    static func endAll(below folder: String, of maker: Int32 = getpid()) async {
        // What an agent or a shim starts while the processes are gone through is found the next time.
        for _ in 0..<100 {
            guard killProcesses(naming: folder) > 0 else { break }
            try? await Task.sleep(for: .milliseconds(20))
        }
        for agent in (try? FileSystem.list(folder)) ?? [] {
            let parent = "/godwit-scenario-\(maker)-\(agent)"
            if let slice = try? CgroupSlice(in: try CgroupHierarchy.detect(), path: parent) {
                for name in (try? slice.names()) ?? [] {
                    guard let cgroup = try? slice.cgroup(name) else { continue }
                    try? cgroup.killAll()
                    try? cgroup.thaw()
                    try? await cgroup.remove()
                }
                try? await slice.remove()
            }
            try? FileSystem.removeAll("/dev/shm/godwit-scenario-\(maker)-\(agent)")
            for name in (try? FileSystem.list("\(folder)/\(agent)/state/containers")) ?? [] {
                await ScenarioNetwork.removeNamespace(ofContainer: name)
                Mounts.removeStagedMounts { $0.hasSuffix("-\(name)") }
            }
        }
        for mount in ((try? Machine.mounts()) ?? []).reversed() where mount.mountPoint.hasPrefix(folder + "/") {
            try? Mounts.unmount(mount.mountPoint, isLazy: true)
        }
        var status: Int32 = 0
        while unsafe waitpid(-1, &status, WNOHANG) > 0 {}
    }
}
