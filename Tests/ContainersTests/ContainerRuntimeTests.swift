import JobModel
import Containers
import Glibc
import LinuxSystem
import Testing

@Suite struct ContainerRuntimeTests {
    @Test func `A program's exit code is the container's, and its output is kept`() async throws {
        try await TestNode.run { node in
            let (exit, output) = try await node.runToEnd("a-1", ["exit", "7"])
            #expect(exit.cause == .code(7))
            #expect(!exit.isSuccess && exit.memoryKillCount == 0)
            #expect(output.isEmpty)
            let (good, lines) = try await node.runToEnd("a-2", ["print", "3"])
            #expect(good.isSuccess)
            #expect(lines.sorted() == ["line 0", "line 1", "line 2", "no line end"])
        }
    }

    @Test func `Warming up the cgroup lock leaves no process behind`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "wait"]))
            let shim = try FileSystem.readText("\(node.folder)/state/containers/a-1/shim").split(separator: " ")[1]
            let children = try FileSystem.readText("/proc/\(shim)/task/\(shim)/children")
            #expect(children.split(separator: " ").map { Int32($0) } == [running.process.pid])
            let list = try #require(try node.runtime.cgroup(of: running.id).processList)
            let slice = FileSystem.parent(of: FileSystem.parent(of: list))
            #expect(try FileSystem.readText(slice + "/cgroup.procs").isEmpty)
        }
    }

    @Test func `An exit by a signal is reported as such`() async throws {
        try await TestNode.run { node in
            let (exit, _) = try await node.runToEnd("a-1", ["abort"])
            // Without an init the program cannot be ended by its own abort's signal, and falls back to SIGSEGV.
            #expect(exit.cause == .signal(SIGABRT))
            let running = try await node.runtime.start(node.request("a-2", ["/probe", "wait"]))
            try await node.runtime.kill(running.id)
            #expect(try await node.runtime.exit(of: running.id).cause == .signal(SIGKILL))
        }
    }

    @Test func `An OOM kill is distinguished from a program's own failure`() async throws {
        try await TestNode.run { node in
            let (exit, _) = try await node.runToEnd("a-1", ["memory"]) { $0.memoryLimit = .mebibytes(32) }
            #expect(exit.cause == .signal(SIGKILL))
            #expect(exit.memoryKillCount > 0)
            #expect(exit.isOutOfMemory)
        }
    }

    @Test func `A memory limit forbids swap, and the OOM killer prefers jobs to host processes`()
        async throws
    {
        try await TestNode.run { node in
            let running = try await node.runtime.start(
                node.request("a-1", ["/probe", "wait"]) {
                    $0.memoryLimit = .mebibytes(64)
                    $0.oomPriority = .withDeadline
                }
            )
            let cgroup = try node.runtime.cgroup(of: running.id)
            let swap =
                ["memory.memsw.limit_in_bytes", "memory.swap.max"].compactMap { name in
                    cgroup.folder("memory").flatMap { try? FileSystem.readLine("\($0)/\(name)") }
                }.first
            #expect(!node.slice.limitsSwap || swap == "\(64 << 20)" || swap == "0")
            func score(_ container: RunningContainer) throws -> Int? {
                Int(try FileSystem.readLine("/proc/\(container.process.pid)/oom_score_adj"))
            }
            let other = try await node.runtime.start(node.request("a-2", ["/probe", "wait"]))
            let scores = (try #require(try score(running)), try #require(try score(other)))
            #expect(scores.0 >= 100 && scores.1 >= 500, "one without a deadline goes first")
        }
    }

    @Test func `Environment, working directory, user and host name are the job's over the image's`() async throws {
        try await TestNode.run { node in
            let (_, lines) = try await node.runToEnd("a-1", ["environment"]) {
                $0.image.environment = ["FROM=image", "KEEP=1"]
                $0.environment = [.init(name: "FROM", value: "job = x")]
                $0.workingDirectory = "/data"
                $0.user = "ann"
                $0.hostname = "crane"
            }
            #expect(lines.contains("FROM=job = x") && lines.contains("KEEP=1") && !lines.contains("FROM=image"))
            #expect(lines.contains { $0.hasPrefix("PATH=") })
            #expect(lines.contains("HOME=/home/ann"))
            #expect(lines.contains("cwd /data"))
            #expect(lines.contains("user 1234 1235 100"))
            #expect(lines.contains("host crane"))
            #expect(!lines.contains("pid 1"))
        }
    }

    @Test func `Arguments follow the image's entry point, or the job's command`() async throws {
        try await TestNode.run { node in
            func output(_ command: [String], _ arguments: [String]) async throws -> [String] {
                let running = try await node.runtime.start(
                    node.request("a-1", command) {
                        $0.image.entryPoint = ["/probe", "open"]
                        $0.image.command = ["/probe"]
                        $0.arguments = arguments
                    }
                )
                _ = try await node.runtime.exit(of: running.id)
                let lines = try node.runtime.logs(of: running.id).tail(10).lines.map(\.text)
                try await node.runtime.remove(running.id)
                return lines
            }
            let own = try await output([], [])
            #expect(own == ["user 0", "/probe opens"])
            #expect(try await output([], ["/data/file"]) == ["user 0", "/data/file opens"])
            #expect(try await output(["/probe"], ["open", "/etc/passwd"]) == ["user 0", "/etc/passwd opens"])
            #expect(try await output(["/probe", "print"], ["1"]).contains("line 0"))
        }
    }

    @Test func `A container gets no io_uring and no user namespace`() async throws {
        try await TestNode.run { node in
            let (_, lines) = try await node.runToEnd("a-1", ["uring"])
            #expect(lines == ["io_uring Function not implemented", "unshare Operation not permitted"])
        }
    }

    @Test func `A failed start is cleaned up and names the remedy`() async throws {
        try await TestNode.run { node in
            func failure(
                _ command: [String],
                _ change: (inout StartRequest) -> Void = { _ in }
            ) async throws -> ContainerError {
                let error = await #expect(throws: ContainerError.self) {
                    try await node.runtime.start(node.request("a-1", command, change))
                }
                #expect(try FileSystem.list("\(node.folder)/state/containers").isEmpty)
                #expect(try !node.runtime.cgroup(of: ContainerID(rawValue: "a-1")).exists)
                return try #require(error)
            }
            let missing = try await failure(["/nothing"])
            #expect(missing.code == .programInvalid && missing.reason.contains("/nothing"))
            #expect(try await failure(["nothing"]).code == .programInvalid)
            let text = try await failure(["/data/text"])
            #expect(text.code == .programInvalid && text.reason.contains("cannot be executed"))
            #expect(try await failure([]).code == .programInvalid)
            let user = try await failure(["/probe"]) { $0.user = "bob" }
            #expect(user.code == .settingInvalid && user.remedy.contains("ann"))
            let mount = try await failure(["/probe"]) {
                $0.mounts = [.init(source: "/does/not/exist", target: "/x", isReadOnly: true)]
            }
            #expect(mount.code == .settingInvalid && mount.reason.contains("/does/not/exist"))
            let device = try await failure(["/probe"]) {
                $0.devices = [.init(number: 99, name: "99", files: ["/dev/nvidia99"])]
            }
            #expect(device.code == .deviceMissing)
        }
    }

    @Test func `Mounts show the node's folder, and a read-only one cannot be written`() async throws {
        try await TestNode.run { node in
            try FileSystem.createFolder("\(node.folder)/shared")
            try FileSystem.writeAtomically("here\n", to: "\(node.folder)/shared/file")
            let (exit, _) = try await node.runToEnd("a-1", ["count"]) {
                $0.mounts = [.init(source: "\(node.folder)/shared", target: "/data", isReadOnly: true)]
            }
            #expect(exit.cause == .code(8), "writing into a read-only mount must fail")
        }
    }

    @Test func `A mount in a mounted folder is seen though it is named first`() async throws {
        try await TestNode.run { node in
            for name in ["outer/inner", "inner"] { try FileSystem.createFolder("\(node.folder)/\(name)") }
            try FileSystem.writeAtomically("here\n", to: "\(node.folder)/inner/file", mode: 0o644)
            let (_, lines) = try await node.runToEnd("a-1", ["open", "/data/inner/file"]) {
                $0.mounts = [
                    .init(source: "\(node.folder)/inner", target: "/data/inner", isReadOnly: true),
                    .init(source: "\(node.folder)/outer", target: "/data", isReadOnly: true),
                ]
            }
            #expect(lines.contains("/data/inner/file opens"))
        }
    }

    @Test func `Stopping sends the stop signal, and SIGKILL after the grace period`() async throws {
        try await TestNode.run { node in
            let polite = try await node.runtime.start(node.request("a-1", ["/probe", "terminate"]))
            _ = try await node.line(of: polite.id) { $0 == "ready" }
            #expect(try await node.runtime.stop(polite.id, grace: .seconds(10)).cause == .code(3))
            #expect(try node.runtime.logs(of: polite.id).tail(1).lines.map(\.text) == ["terminating"])
            let stubborn = try await node.runtime.start(node.request("a-2", ["/probe", "stubborn"]))
            _ = try await node.line(of: stubborn.id) { $0 == "ready" }
            #expect(try await node.runtime.stop(stubborn.id, grace: .milliseconds(50)).cause == .signal(SIGKILL))
        }
    }

    @Test func `A container that exists is not started again, and an unknown one is named`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "wait"]))
            let again = await #expect(throws: ContainerError.self) {
                try await node.runtime.start(node.request("a-1", ["/probe", "wait"]))
            }
            #expect(again?.code == .containerExists)
            #expect(running.process.isAlive, "the first one must not be harmed")
            let unknown = await #expect(throws: ContainerError.self) {
                try await node.runtime.exit(of: ContainerID(rawValue: "b-1"))
            }
            #expect(unknown?.code == .containerMissing)
            await #expect(throws: ContainerError.self) {
                try await node.runtime.start(node.request("../x", ["/probe", "wait"]))
            }
        }
    }

    @Test func `Removing a running container leaves no process, mount, cgroup or folder`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "wait"]))
            try await node.runtime.remove(running.id)
            #expect(!running.process.isAlive)
            #expect(try !node.runtime.cgroup(of: running.id).exists)
            #expect(try FileSystem.list("\(node.folder)/state/containers").isEmpty)
            #expect(
                try FileSystem.readText("/proc/self/mountinfo").split(separator: "\n").allSatisfy {
                    !$0.contains(node.folder)
                }
            )
            #expect(try FileSystem.list("\(node.folder)/run/runc").isEmpty)
            try await node.runtime.remove(running.id)
        }
    }
}
