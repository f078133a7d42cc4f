import ClusterModel
import Glibc
import LinuxSystem
import Providers
import Testing

final class ExecProviderTests: Sendable {
    let bench: Workbench
    let launch = LaunchParameters(className: "small", seeds: ["a:1", "b:2"], identity: "SECRET KEY\n")

    init() throws { bench = try Workbench() }
    deinit { bench.remove() }

    private func provider(_ body: String, timeout: Duration = .seconds(120)) async throws -> ExecProvider {
        let path = try bench.script("program", body)
        return ExecProvider(
            start: path,
            stop: path,
            list: path,
            timeout: timeout,
            folder: bench.folder + "/notes",
            environment: ["PATH=/usr/bin:/bin", "GODWIT_LOG_LEVEL=debug", "NOTIFY_SOCKET=x", "MACHINE_OPTION_OLD=1"]
        )
    }

    @Test func aProgramIsToldOfTheMachineAndSecretsOnlyInFiles() async throws {
        let provider = try await provider(
            """
            { echo "$# $*"; env | sort; } >$bench/told
            stat -c %a "${MACHINE_IDENTITY_FILE%/*}" "$MACHINE_IDENTITY_FILE" "$MACHINE_CLOUD_INIT_FILE" >$bench/modes
            cat "$MACHINE_IDENTITY_FILE" "$MACHINE_CLOUD_INIT_FILE" >$bench/secrets
            """
        )
        // Of an agent that was killed; no process has so high a number.
        try FileSystem.createFolder(bench.folder + "/notes/.call-99999999-1", mode: 0o700)
        var launch = launch
        (launch.options, launch.vcpus) = (["diskSize": "$(a b)"], 1.5)
        try await provider.start(machineIdentity("small-1"), launch)
        let told = bench.lines("told")
        #expect(told.first == "1 small-1")
        #expect(
            Set(told.filter { $0.hasPrefix("MACHINE_") && !$0.contains("_FILE=") }.map { $0.dropFirst(8) }) == [
                "ACTION=start", "CLASS=small", "FOLDER=\(bench.folder)/notes", "MEMORY=1073741824", "NAME=small-1",
                "OPTION_DISK_SIZE=$(a b)", "OWNER=test", "SEEDS=a:1,b:2", "TOKEN=0123456789abcdef", "VCPUS=2",
            ]
        )
        #expect(!told.contains { $0.contains("SECRET") || $0.hasPrefix("GODWIT_") || $0.hasPrefix("NOTIFY_") })
        #expect(bench.lines("modes") == ["700", "600", "600"])
        #expect(bench.lines("secrets").prefix(2) == ["SECRET KEY", "#cloud-config"])
        #expect(try FileSystem.list(bench.folder + "/notes") == [])
    }

    @Test(arguments: [("exit 69", ProviderError.Kind.refused), ("exit 1", .uncertain), ("kill -9 $$", .uncertain)])
    func aFailureQuotesTheLastComplaint(end: String, kind: ProviderError.Kind) async throws {
        let provider = try await provider(#"printf 'first\nno\033room%01000d\n\n' 0 >&2; echo output; \#(end)"#)
        let error = try await failure { try await provider.start(machineIdentity("a"), launch) }
        #expect(error.kind == kind)
        #expect(error.description.hasSuffix(": no room" + String(repeating: "0", count: 293) + "..."))
        #expect(try FileSystem.list(bench.folder + "/notes") == [])
    }

    @Test func aTimeoutIsUncertain() async throws {
        let provider = try await provider("sleep 600", timeout: .milliseconds(100))
        let error = try await failure { try await provider.destroy(machineIdentity("a")) }
        #expect(error.kind == .uncertain && error.description.contains("`timeout` of 100ms"))
    }

    @Test func aDaemonThatIsLeftBehindHoldsNothingUp() async throws {
        try await provider("sleep 600 & echo $! >$bench/daemon").start(machineIdentity("a"), launch)
        let daemon = try #require(bench.lines("daemon").first.flatMap { Int32($0) }.flatMap { ProcessIdentity(of: $0) })
        #expect(daemon.isAlive)
        try Pidfd(of: daemon).signal(SIGKILL)
    }

    @Test func sixtyFourProgramsRunAtOnceAndNoMore() async throws {
        let provider = try await provider("echo $1 >>$bench/begun; exec flock -s $bench/gate true")
        let gate = try FileSystem.create(bench.folder + "/gate", mode: 0o600).release()
        defer { close(gate) }
        try #require(flock(gate, LOCK_EX) == 0)
        try await withThrowingTaskGroup { group in
            for number in 1...70 {
                group.addTask { try await provider.start(machineIdentity("m\(number)"), self.launch) }
            }
            try await eventually { bench.lines("begun").count >= 64 }
            // Each call that has its turn has a folder.
            #expect(try FileSystem.list(bench.folder + "/notes").count == 64)
            #expect(flock(gate, LOCK_UN) == 0)
            try await group.waitForAll()
        }
        #expect(Set(bench.lines("begun")).count == 70)
    }

    @Test func machinesAreListedWithAndWithoutTokens() async throws {
        let found = try await provider(#"printf 'a stopping 0123456789abcdef\r\n\n b\tsuspended'"#).list(of: "test")
        let bare = MachineIdentity(clusterID: "test", name: "b", token: "")
        #expect(found == [ProviderMachine(machineIdentity("a"), .stopping), ProviderMachine(bare, .suspended)])
    }

    @Test func aFailedMachineMayHaveAReason() async throws {
        let found = try await provider("echo a failed 0123456789abcdef no host is free").list(of: "test")
        #expect(found == [ProviderMachine(machineIdentity("a"), .failed("no host is free"))])
    }

    @Test func oneProgramServesEveryActionWithTheSettings() async throws {
        let path = try bench.script("program", "echo $MACHINE_ACTION $MACHINE_SETTING_RESOURCE_GROUP >>$bench/calls")
        func read(_ settings: [(String, String)]) throws(DocumentProblems) -> any Provider {
            let place = SourcePosition(line: 1, column: 1)
            func text(_ text: String) -> DocumentNode {
                DocumentNode(content: .scalar(text: text, isQuoted: true), position: place)
            }
            func mapping(_ pairs: [(String, DocumentNode)]) -> DocumentNode {
                let entries = pairs.map { (key: DocumentKey(text: $0.0, position: place), value: $0.1) }
                return DocumentNode(content: .mapping(entries), position: place)
            }
            let values = mapping(settings.map { ($0.0, text($0.1)) })
            let document = mapping([("kind", text("exec")), ("program", text(path)), ("settings", values)])
            return try ProviderKind.provider(from: document, folder: bench.folder, environment: [:])
        }
        let provider = try #require(try read([("resourceGroup", "lab")]) as? any CloudProvider)
        try await provider.start(machineIdentity("a"), launch)
        try await provider.destroy(machineIdentity("a"))
        _ = try await provider.list(of: "test")
        _ = try await provider.resources(of: "test")
        #expect(bench.lines("calls") == ["start lab", "destroy lab", "list lab", "resources lab"])
        #expect(throws: DocumentProblems.self) { try read([("caFile", "a"), ("ca-file", "b")]) }
        #expect(throws: DocumentProblems.self) { try read([("zone", "a\0b")]) }
    }

    @Test(arguments: ["b", "b up", "b running 12", "../b running", "b running 0123456789abcdef c", "a failed"])
    func aBadLineIsNamed(line: String) async throws {
        let provider = try await provider("echo a running; echo; echo '\(line)'")
        let error = try await failure { _ = try await provider.list(of: "test") }
        #expect(error.description.hasPrefix("line 3 of \(bench.folder)/program, '\(line)': "))
    }

    @Test func withoutAListNothingIsSaidToBeGone() async throws {
        let provider: any Provider = ExecProvider(start: "/bin/true", stop: "/bin/true", folder: bench.folder)
        #expect(!provider.canList)
        #expect(try await failure { _ = try await provider.list(of: "test") }.kind == .refused)
    }

    @Test(arguments: ["/program", ""])
    func programThatOthersCanWriteIsNotRun(part: String) async throws {
        let provider = try await provider("touch $bench/ran")
        try #require(unsafe chmod(bench.folder + part, 0o775) == 0)
        let error = try await failure { try await provider.start(machineIdentity("a"), launch) }
        #expect(error.kind == .refused && error.description.hasSuffix("chmod go-w \(bench.folder)\(part)"))
        #expect(!FileSystem.exists(bench.folder + "/ran"))
    }

    @Test func itsFileIsChecked() throws {
        func problems(_ pairs: KeyValuePairs<String, [String]>) throws -> [String] {
            try Workbench.problems(pairs, keys: ExecProvider.keys) { ExecProvider($0, reader: &$1) }
        }
        #expect(try problems(["kind": ["exec"], "start": ["/bin/sh"], "stop": ["/bin/sh"], "folder": ["/a"]]) == [])
        #expect(
            try problems(["start": ["up"], "list": [bench.folder + "/none"], "timeout": ["2d"], "lsit": ["/a"]])
                == ["4 lsit", "1 start", "0 stop", "2 list", "3 timeout", "0 folder"]
        )
    }
}
