import ClusterModel
import Glibc
import LinuxSystem
import Providers
import Testing

/// With real namespaces and a stand-in for the agent; needs root.
@Suite(.serialized)
struct LocalProviderTests {
    let launch = LaunchParameters(className: "small", vcpus: 2, seeds: ["a:1", "b:2"], identity: "SECRET KEY")
    let subnet: IPv4Prefix

    /// Takes one of 256 subnets, which other runs on this machine then keep off until this process ends.
    init() throws {
        let file = try OwnedDescriptor(opening: "/tmp/godwit-test-subnets", O_RDWR | O_CREAT, mode: 0o600).release()
        let free = (0..<256).shuffled().first { number in
            var range = flock(l_type: Int16(F_WRLCK), l_whence: Int16(SEEK_SET), l_start: number, l_len: 1, l_pid: 0)
            return unsafe fcntl(file, F_SETLK, &range) == 0
        }
        subnet = IPv4Prefix(IPv4Address(rawValue: 0xC613_E000 + UInt32(try #require(free)) * 16), length: 28)
    }

    /// Destroys what `body` leaves, and sees that nothing remains then.
    private func trying(
        _ agent: String = "exec sleep 600",
        bridge: String? = nil,
        _ body: (Workbench, _ provider: @escaping @Sendable () -> LocalProvider) async throws -> Void
    ) async throws {
        let bench = try Workbench()
        defer { bench.remove() }
        let (folder, program) = (bench.folder + "/machines", try bench.script("agent", agent))
        // A new one each time, as another agent would have.
        let provider: @Sendable () -> LocalProvider = {
            LocalProvider(
                folder: folder,
                subnet: subnet,
                bridge: bridge,
                program: program,
                settings: ["log.level=info"]
            )
        }
        await #expect(throws: Never.self) { try await body(bench, provider) }
        for machine in try await provider().list(of: "test") { try await provider().destroy(machine.identity) }
        #expect(try FileSystem.list(folder) == [".lock"])
        #expect(try await ip("route show root \(subnet)").isEmpty == (bridge == nil))
    }

    @discardableResult
    private func ip(_ line: String) async throws -> String {
        let command = ProgramCommand("ip", line.split(separator: " ").map(String.init))
        let result = try await ProcessRunner.run(command, timeout: .seconds(120))
        try #require(result.isSuccess, "\(result.errorMessage)")
        return result.outputText
    }

    private func address(_ number: UInt32) -> IPv4Address { IPv4Address(rawValue: subnet.address.rawValue + number) }

    @Test func itConforms() async throws {
        try await trying { _, provider in try await testContract(provider(), launch) }
    }

    @Test func eachAddressIsGivenOnce() async throws {
        try await trying("ip route show default >>$bench/routes; grep listen $3 >>$bench/agents; exec sleep 600") {
            bench,
            provider in
            try await withThrowingTaskGroup { group in
                for number in 0..<26 {
                    group.addTask { try await provider().start(machineIdentity("m\(number / 2)"), launch) }
                }
                try await group.waitForAll()
            }
            let error = try await failure { try await provider().start(machineIdentity("late"), launch) }
            #expect(error.kind == .refused && error.description.hasPrefix("no address"))
            try await eventually { bench.lines("agents").count >= 13 }
            #expect(
                bench.lines("agents").sorted() == (UInt32(2)...14).map { "listen: {address: \(address($0))}" }.sorted()
            )
            #expect(Set(bench.lines("routes")) == ["default via \(address(1)) dev eth0 "])
        }
    }

    @Test func aWokenMachineKeepsTheIdentityThatItsAgentWrote() async throws {
        let agent = """
            own=${3%/*}/node.pem; told="$(stat -c %a $own) $(<$own) $1 ${*:4}"
            echo own >$own; echo "$told" >>$bench/told; exec sleep 600
            """
        try await trying(agent) { bench, provider in
            for count in 1...2 {
                try await provider().start(machineIdentity("a"), launch)
                try await eventually { bench.lines("told").count == count }
                try await provider().suspend(machineIdentity("a"))
            }
            let words = "run --join a:1 --join b:2 --set log.level=info"
            #expect(bench.lines("told") == ["600 SECRET KEY \(words)", "600 own \(words)"])
        }
    }

    @Test func aMachineWhoseAgentHasEndedHasFailed() async throws {
        try await trying("echo $$ >$bench/pid; seq 9000; echo no certificate >&2; exit 78") { bench, provider in
            try await provider().start(machineIdentity("a"), launch)
            let failed = ProviderMachine(machineIdentity("a"), .failed("its agent ended: no certificate"))
            try await eventually { try await provider().list(of: "test") == [failed] }
            let pid = try #require(bench.lines("pid").first)
            try await eventually { !FileSystem.exists("/proc/\(pid)") }
            #expect(try await failure { try await provider().start(machineIdentity("a"), launch) }.kind == .refused)
        }
    }

    @Test func aBootDelayHoldsUpOnlyTheAgent() async throws {
        try await trying("touch $bench/ran") { bench, provider in
            for options in [["bootDelay": "soon"], ["image": "debian"]] {
                let error = try await failure {
                    try await provider().start(
                        machineIdentity("a"),
                        LaunchParameters(className: "small", options: options)
                    )
                }
                #expect(error.kind == .refused)
            }
            try await provider().start(
                machineIdentity("a"),
                LaunchParameters(className: "small", options: ["bootDelay": "1h"])
            )
            #expect(try await provider().list(of: "test") == [ProviderMachine(machineIdentity("a"), .running)])
            try await provider().destroy(machineIdentity("a"))
            #expect(!FileSystem.exists(bench.folder + "/ran"))
        }
    }

    @Test func nothingIsLeftOfADestroyedMachine() async throws {
        let agent = """
            title=$(ip netns identify); mkdir /dev/shm/$title ${3%/*}/root
            mount -t tmpfs none ${3%/*}/root
            setsid sleep 600 & shim=$!
            unshare --net sleep 600 & printf '%s\\n' $title $! $shim $$ >$bench/made
            wait
            """
        try await trying(agent) { bench, provider in
            try await provider().start(machineIdentity("a"), launch)
            try await eventually { bench.lines("made").count == 4 }
            let title = bench.lines("made")[0]
            let processes = try bench.lines("made").dropFirst().map {
                try #require(Int32($0).flatMap { ProcessIdentity(of: $0) })
            }
            let slice = try CgroupSlice(in: CgroupHierarchy.detect(), path: "/\(title)")
            try slice.setUp()
            let container = try slice.create("job-1")
            try container.add(process: processes[0].pid)
            try await container.freeze(timeout: .seconds(120))

            try await provider().destroy(machineIdentity("a"))
            #expect(processes.filter(\.isAlive) == [])
            let places = slice.hierarchy.mountPoints + ["/dev/shm", NetworkNamespace.folder]
            #expect(places.filter { FileSystem.exists("\($0)/\(title)") } == [])
            #expect(try !FileSystem.readText("/proc/self/mountinfo").contains(bench.folder))
        }
    }

    @Test func anotherBridgeIsJoinedAndLeftAsItWas() async throws {
        let bridge = "glt\(UInt32.random(in: .min ... .max))"
        try await ip("link add \(bridge) up type bridge")
        await #expect(throws: Never.self) {
            try await ip("address add \(address(2))/28 dev \(bridge)")
            try await trying(bridge: bridge) { bench, provider in
                try await provider().start(machineIdentity("a"), launch)
                #expect(try await ip("link show master \(bridge)").contains("glm"))
                #expect(bench.lines("machines/a/agent.yaml").contains("listen: {address: \(address(3))}"))
                let other = LocalProvider(folder: bench.folder + "/other", subnet: subnet, program: "/bin/true")
                let error = try await failure { try await other.start(machineIdentity("b"), launch) }
                #expect(error.kind == .refused && error.description.contains("overlaps"))
                #expect(try await other.list(of: "test") == [])
            }
            #expect(try await ip("link show master \(bridge)") == "")
        }
        try await ip("link delete \(bridge)")
    }

    @Test func itsFileIsChecked() throws {
        func problems(_ pairs: KeyValuePairs<String, [String]>) throws -> [String] {
            try Workbench.problems(pairs, keys: LocalProvider.keys) { LocalProvider($0, reader: &$1) }
        }
        #expect(try problems(["folder": ["/a"], "subnet": ["10.0.0.0/24"], "settings": ["a.b=c", "d.e="]]) == [])
        #expect(try problems(["subnet": ["10.0.0.0/31"], "bridge": ["a b"]]) == ["0 folder", "1 subnet", "2 bridge"])
        #expect(
            try problems([
                "folder": ["/a"], "range": ["10.0.0.1-10.0.0.9"], "bridge": ["br0"],
                "settings": ["debug", "cgroup.parent=/"],
            ]) == ["2 range", "0 subnet", "4 settings[0]", "4 settings[1]"]
        )
    }
}
