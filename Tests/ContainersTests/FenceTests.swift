import JobModel
import Containers
import Glibc
import LinuxSystem
import Testing

/// The shim enforces the lease without an agent; ``LeaseTests`` covers the timing.
@Suite(.timeLimit(.minutes(5)))
struct FenceTests {
    /// Writes a lease of this length from now on and returns its end.
    @discardableResult
    private func lend(_ duration: Duration, _ node: TestNode, boot: String = Machine.bootID) throws -> Int64 {
        let end = BootClock.nanoseconds() + duration.nanoseconds
        try FileSystem.replace(node.configuration.leaseFile, with: "boot \(boot) until \(end)\n")
        return end
    }

    /// A lease that outlasts any test; a test that needs an expiry shortens it later.
    private let long = Duration.seconds(3600)

    /// Waits until the shim has frozen a container.
    private func awaitFreeze(of id: ContainerID, _ runtime: ContainerRuntime) async throws {
        while try !runtime.frozenForLease().contains(id) || !runtime.cgroup(of: id).isFrozen() {
            try await Task.sleep(for: .milliseconds(5))  // polls: what the shim does
        }
    }

    private func fenced(_ request: StartRequest) -> StartRequest {
        var request = request
        request.isFenced = true
        return request
    }

    private func newRuntime(_ node: TestNode, runc: String = "runc") async throws -> ContainerRuntime {
        var configuration = node.configuration
        configuration.runc = runc
        return try ContainerRuntime(configuration, slice: node.slice, criu: await NodeFacts.shared.value.criu)
    }

    @Test func `A container is frozen when its lease expires, and only the agent thaws it`() async throws {
        try await TestNode.run { node in
            try lend(long, node)
            let running = try await node.runtime.start(fenced(node.request("a-1", ["/probe", "count"])))
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            // Longer than the shim's polling interval, so that it sets its timer for this expiry.
            let end = try lend(.seconds(6), node)
            try await awaitFreeze(of: running.id, node.runtime)
            #expect(BootClock.nanoseconds() >= end)
            let file = "\(node.folder)/state/containers/a-1/layer/upper/data/file"
            let before = try FileSystem.readText(file)

            // Neither a renewal, nor an adoption, nor the end of a pause or a checkpoint lets it run.
            try lend(long, node)
            let later = try await newRuntime(node)
            #expect(try await later.adopt().map(\.state) == [.running(running)])
            try await later.setPaused(false, of: running.id)
            try later.unfreeze(running.id)
            #expect(try later.cgroup(of: running.id).isFrozen())
            #expect(try FileSystem.readText(file) == before)

            // The shim may freeze it once more before it reads the renewal, and leaves its mark then.
            while try FileSystem.readText(file) == before {
                for id in later.frozenForLease() { try later.thawAfterLease(id) }
                try await Task.sleep(for: .milliseconds(5))  // polls: the file that the program writes
            }
            #expect(running.process.isAlive)
        }
    }

    @Test func `A container that somebody thaws without a lease is frozen again`() async throws {
        try await TestNode.run { node in
            try lend(long, node)
            let running = try await node.runtime.start(fenced(node.request("a-1", ["/probe", "count"])))
            try lend(.zero, node)
            try await awaitFreeze(of: running.id, node.runtime)
            try node.runtime.thawAfterLease(running.id)
            try await awaitFreeze(of: running.id, node.runtime)
        }
    }

    @Test func `A normal exit under a lease is not reported as fenced`() async throws {
        try await TestNode.run { node in
            try lend(long, node)
            let running = try await node.runtime.start(fenced(node.request("a-1", ["/probe", "terminate"])))
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let exit = try await node.runtime.stop(running.id, grace: testTimeout)
            #expect(exit.cause == .code(3) && !exit.isFenced)
        }
    }

    @Test func `A missing lease file does not fence a container`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(fenced(node.request("a-1", ["/probe", "exit", "4"])))
            let exit = try await node.runtime.exit(of: running.id)
            #expect(exit.cause == .code(4) && !exit.isFenced)
        }
    }

    @Test func `An unfenced container ignores an expired lease`() async throws {
        try await TestNode.run { node in
            try lend(.zero, node)
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "count"]))
            _ = try await node.line(of: running.id) { $0 == "count 30" }
            #expect(running.process.isAlive)
        }
    }

    @Test func `Nothing is started under a lease that is over or of another boot`() async throws {
        try await TestNode.run { node in
            for boot in [Machine.bootID, "00000000-0000-0000-0000-000000000000"] {
                try lend(boot == Machine.bootID ? .zero : .seconds(60), node, boot: boot)
                let error = await #expect(throws: ContainerError.self) {
                    try await node.runtime.start(fenced(node.request("a-1", ["/probe", "wait"])))
                }
                #expect(error?.code == .fenced && error?.isPermanent == false)
                #expect(try FileSystem.list("\(node.folder)/state/containers").isEmpty)
                #expect(try !node.runtime.cgroup(of: ContainerID(rawValue: "a-1")).exists)
            }
        }
    }

    @Test(arguments: [true, false])
    func `The fence kills a hung runc and everything that it started`(hasState: Bool) async throws {
        try await TestNode.run { node in
            // Starts the container and never comes back, as on a machine whose disk hangs.
            let forgetting = hasState ? "" : #"rm -r "$2/a-1"; "#
            let script = """
                #!/bin/sh
                case "$*" in
                *' run '*) runc "$@"; \(forgetting): >\(node.folder)/started; sleep 60;;
                *) exec runc "$@";;
                esac

                """
            try FileSystem.writeAtomically(script, to: "\(node.folder)/runc", mode: 0o755)
            let runtime = try await newRuntime(node, runc: "\(node.folder)/runc")
            let request = fenced(node.request("a-1", ["/probe", "count"]))
            try lend(long, node)
            let start = Task { try await runtime.start(request) }
            while !FileSystem.exists("\(node.folder)/started") {
                try await Task.sleep(for: .milliseconds(5))  // polls: the file that the script writes
            }
            let number = try FileSystem.readLine("\(node.folder)/state/containers/a-1/init.pid")
            let process = try #require(Int32(number).flatMap { ProcessIdentity(of: $0) })
            #expect(process.isAlive)
            try lend(.zero, node)
            let error = await #expect(throws: ContainerError.self) { try await start.value }
            #expect(error?.code == .fenced)
            #expect(!process.isAlive)
            #expect(try FileSystem.list("\(node.folder)/state/containers").isEmpty)
            #expect(try !runtime.cgroup(of: request.id).exists)
        }
    }

    @Test func `A lease that expires between runc create and start is not the fault of the job`() async throws {
        try await TestNode.confined { node in
            let script = """
                #!/bin/sh
                case "$*" in
                *' start '*) : >\(node.folder)/created; while [ -e \(node.folder)/created ]; do sleep 0.1; done;;
                esac
                exec runc "$@"

                """
            try FileSystem.writeAtomically(script, to: "\(node.folder)/runc", mode: 0o755)
            let runtime = try await newRuntime(node, runc: "\(node.folder)/runc")
            let request = fenced(node.confinedRequest(["count"]))
            try lend(long, node)
            let start = Task { try await runtime.start(request) }
            while !FileSystem.exists("\(node.folder)/created") {
                try await Task.sleep(for: .milliseconds(5))  // polls: the file that the script writes
            }
            try lend(.zero, node)
            try await awaitFreeze(of: request.id, runtime)
            try FileSystem.removeAll("\(node.folder)/created")
            let error = await #expect(throws: ContainerError.self) { try await start.value }
            #expect(error?.code == .fenced)
        }
    }

    @Test func `A container that the lease has frozen is removed without running again`() async throws {
        try await TestNode.run { node in
            let file = "\(node.folder)/state/containers/a-1/layer/upper/data/file"
            try lend(long, node)
            let running = try await node.runtime.start(fenced(node.request("a-1", ["/probe", "count"])))
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            try lend(.zero, node)
            try await awaitFreeze(of: running.id, node.runtime)
            let before = try FileSystem.readText(file)
            try await node.runtime.cgroup(of: running.id).kill()
            #expect(try await node.runtime.exit(of: running.id).cause == .signal(SIGKILL))
            #expect(try FileSystem.readText(file) == before, "it went on counting after the thaw")
            try await node.runtime.remove(running.id)
            #expect(node.runtime.frozenForLease().isEmpty)
        }
    }

    @Test func `An expired lease freezes a container even while its log blocks`() async throws {
        try await TestNode.run { node in
            // Whoever opens such a file to write waits for a reader.
            let script = """
                #!/bin/sh
                case "$*" in *' run '*) mkfifo logs/0000000001.log;; esac
                exec runc "$@"

                """
            try FileSystem.writeAtomically(script, to: "\(node.folder)/runc", mode: 0o755)
            let runtime = try await newRuntime(node, runc: "\(node.folder)/runc")
            try lend(long, node)
            let running = try await runtime.start(fenced(node.request("a-1", ["/probe", "answer"])))
            let folder = "\(node.folder)/state/containers/a-1"
            try FileSystem.writeAtomically("", to: "\(folder)/bundle/rootfs/data/question")
            try lend(.zero, node)
            try await awaitFreeze(of: running.id, runtime)
            #expect(FileSystem.status("\(folder)/logs/0000000001.log")?.kind != .file, "nothing held up the shim")
            let reader = try OwnedDescriptor(opening: "\(folder)/logs/0000000001.log", O_RDONLY | O_NONBLOCK)
            try await runtime.cgroup(of: running.id).kill()
            _ = try await runtime.exit(of: running.id)
            _ = consume reader
        }
    }

    @Test func `A restored container is fenced too`() async throws {
        try await TestNode.run { node in
            let first = try await node.runtime.start(node.request("a-1", ["/probe", "count"]))
            _ = try await node.line(of: first.id) { $0 == "count 3" }
            var options = CheckpointOptions(folder: try node.memoryFolder())
            options.postDumpAction = .kill
            _ = try await node.runtime.checkpoint(first.id, options)
            #expect(try await !node.runtime.exit(of: first.id).isFenced, "a kill that was asked for is no fence")
            var request = RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: options.folder)
            request.isFenced = true
            try lend(.zero, node)
            let refused = await #expect(throws: ContainerError.self) { try await node.runtime.restore(request) }
            #expect(refused?.code == .fenced)
            try lend(long, node)
            let second = try await node.runtime.restore(request)
            _ = try await node.line(of: second.id) { $0.hasPrefix("count") }
            try lend(.zero, node)
            try await awaitFreeze(of: second.id, node.runtime)
        }
    }
}
