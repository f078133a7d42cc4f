import JobModel
import Glibc
import LinuxSystem
import Testing

@testable import Containers

@Suite(.timeLimit(.minutes(5)))
struct CheckpointTests {
    private func count(_ line: String?) -> Int? { line?.split(separator: " ").last.flatMap { Int($0) } }

    @Test func `A container that is left running goes on counting where it was`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "count"]) { $0.cpuLimit = 0.5 })
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            let dump = try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: try node.memoryFolder()))
            #expect(dump.imagesBytes > .zero && dump.layerBytes > .zero)
            #expect(
                dump.frozenTime > dump.freezeLatency && dump.frozenTime >= dump.dumpTime
                    && dump.frozenTime < .seconds(5)
            )
            let cgroup = try node.runtime.cgroup(of: running.id)
            #expect(try !cgroup.isFrozen())
            #expect(try cgroup.cpuQuota() == 0.5)
            let end = try node.runtime.logs(of: running.id).tail(1).end
            #expect(try await node.line(of: running.id, after: end) { $0.hasPrefix("count") } != nil)
            #expect(running.process.isAlive)
        }
    }

    @Test func `CRIU starts before the freeze, and an aborted checkpoint dumps nothing`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "count"]) { $0.cpuLimit = 0.5 })
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            let cgroup = try node.runtime.cgroup(of: running.id)
            var options = CheckpointOptions(folder: try node.memoryFolder())
            options.beforeFreeze = {
                #expect(try !cgroup.isFrozen() && cgroup.cpuQuota() == 0.5)
                throw CancellationError()
            }
            await #expect(throws: CancellationError.self) { try await node.runtime.checkpoint(running.id, options) }
            let work = "\(options.folder)/work"
            #expect(FileSystem.exists("\(work)/runc.log"), "runc was started")
            let log = (try? FileSystem.readText("\(work)/dump.log", limit: 8 << 20)) ?? ""
            #expect(!log.contains("Dumping processes"))
            #expect(try !cgroup.isFrozen() && cgroup.cpuQuota() == 0.5)
            options.beforeFreeze = {}
            #expect(try await node.runtime.checkpoint(running.id, options).imagesBytes > .zero)
            #expect(try FileSystem.readText("\(work)/dump.log", limit: 8 << 20).contains("Dumping processes"))
        }
    }

    @Test func `Container settings survive a restore if the node allows them`() async throws {
        try await TestNode.run { node in
            var job = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/"))
            job.command = ["/probe", "setup"]
            job.container.hostname = "crane"
            job.container.sharedMemory = .mebibytes(3)
            func start(_ id: String, files: Int64 = 200, adding name: String = "SYS_ADMIN") async throws -> ContainerID
            {
                job.container.ulimits = [Ulimit(.nofile, soft: 100, hard: files)]
                job.container.addedCapabilities = ["KILL", name]
                job.container.droppedCapabilities = ["ALL"]
                job.container.stopSignal = SIGUSR1
                let request = StartRequest(id: ContainerID(rawValue: id), image: node.image, specification: job)
                return try await node.runtime.start(request).id
            }
            func check(_ id: ContainerID, then dump: CheckpointOptions? = nil) async throws {
                #expect(try await node.line(of: id) { $0.hasPrefix("crane") } == "crane 100:200 3145728 200020 open")
                if let dump { _ = try await node.runtime.checkpoint(id, dump) }
                #expect(try await node.runtime.stop(id, grace: testTimeout).cause == .code(3))
            }
            let options = CheckpointOptions(folder: try node.memoryFolder())
            try await check(start("a-1"), then: options)
            var request = RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: options.folder)
            request.stopSignal = SIGUSR1
            var configuration = node.configuration
            configuration.allowedCapabilities = []
            let strict = try ContainerRuntime(configuration, slice: node.slice, criu: node.runtime.criu)
            let refusals = [
                await #expect(throws: ContainerError.self) { try await strict.restore(request) },
                await #expect(throws: ContainerError.self) { try await start("a-3", adding: "NET_RAW") },
                await #expect(throws: ContainerError.self) { try await start("a-3", files: Ulimit.unlimited) },
            ]
            for (refusal, words) in zip(refusals, ["capability SYS_ADMIN", "capability NET_RAW", "LimitNOFILE"]) {
                #expect(refusal?.description.contains(words) == true)
            }
            try await check(node.runtime.restore(request).id)
        }
    }

    @Test func `Mounts keep their restrictions through restores, also when one source lies within another`()
        async throws
    {
        try await TestNode.run { node in
            let data = "\(node.folder)/data"
            try FileSystem.createFolder("\(data)/part")
            let request = node.request("a-1", ["/probe", "count"]) { request in
                request.mounts = [("", true), ("", true), ("/part", true), ("", false), ("/part", false)].enumerated()
                    .map { .init(source: data + $1.0, target: "/given\($0)", isReadOnly: $1.1) }
            }
            func options(of running: RunningContainer) throws -> [String] {
                let lines = try FileSystem.readText("/proc/\(running.process.pid)/mountinfo").split(separator: "\n")
                // Masked files are the node's /dev/null from then on.
                return lines.map { $0.split(separator: " ") }.filter { $0[3] != "/null" }
                    .map { "\($0[4]) \($0[5])" }.sorted()
            }
            var running = try await node.runtime.start(request)
            _ = try await node.line(of: running.id) { $0 == "count 1" }
            let first = try options(of: running)
            #expect(first.count { $0.hasPrefix("/given") && $0.contains(" ro,nosuid,nodev") } == 3)
            for name in ["a-2", "a-3"] {
                let dump = CheckpointOptions(folder: try node.memoryFolder(), postDumpAction: .kill)
                _ = try await node.runtime.checkpoint(running.id, dump)
                let id = ContainerID(rawValue: name)
                running = try await node.runtime.restore(RestoreRequest(id: id, image: node.image, folder: dump.folder))
                #expect(try options(of: running) == first)
            }
        }
    }

    @Test func `A restored container has its memory, its changed files and its deleted ones`() async throws {
        try await TestNode.run { node in
            let first = try await node.runtime.start(node.request("a-1", ["/probe", "count", "8"]))
            _ = try await node.line(of: first.id) { $0 == "count 5" }
            var options = CheckpointOptions(folder: try node.memoryFolder())
            options.postDumpAction = .kill
            let dump = try await node.runtime.checkpoint(first.id, options)
            #expect(dump.imagesBytes > .mebibytes(8))
            #expect(try await node.runtime.exit(of: first.id).cause == .signal(SIGKILL))
            let last = try #require(count(try node.runtime.logs(of: first.id).tail(1).lines.first?.text))
            try await node.runtime.remove(first.id)

            var request = RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: options.folder)
            request.cpuLimit = 0.8
            request.memoryLimit = .mebibytes(64)
            let second = try await node.runtime.restore(request)
            let cgroup = try node.runtime.cgroup(of: second.id)
            #expect(try cgroup.cpuQuota() == 0.8)
            #expect(try cgroup.memoryLimit() == .mebibytes(64))
            let next = try #require(count(try await node.line(of: second.id) { $0.hasPrefix("count") }))
            #expect(next == last + 1, "the counter in memory must go on without a gap")
            try FileSystem.writeAtomically("", to: "\(node.folder)/state/containers/a-2/bundle/rootfs/data/stop")
            #expect(try await node.runtime.exit(of: second.id).isSuccess)
            #expect(try node.runtime.logs(of: second.id).tail(1).lines.first?.text == "deleted but open")
            let file = try FileSystem.readText("\(node.folder)/state/containers/a-2/layer/upper/data/file")
            let lines = file.split(separator: "\n")
            #expect(lines.first == "original")
            #expect(
                lines.dropFirst().enumerated().allSatisfy { $0.element == "count \($0.offset)" },
                "no write lost, none twice"
            )
            // The image itself is untouched.
            #expect(try FileSystem.readText("\(node.image.rootFolder)/data/file") == "original\n")
        }
    }

    @Test func `One checkpoint can be restored while the container that it was taken of still runs`() async throws {
        try await TestNode.run { node in
            let first = try await node.runtime.start(node.request("a-1", ["/probe", "count"]))
            _ = try await node.line(of: first.id) { $0 == "count 2" }
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(first.id, CheckpointOptions(folder: folder))
            let second = try await node.runtime.restore(
                RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: folder)
            )
            #expect(try await node.line(of: second.id) { $0.hasPrefix("count") } != nil)
            #expect(first.process.isAlive && second.process.isAlive)
            // And a restored one can be checkpointed again.
            _ = try await node.runtime.checkpoint(second.id, CheckpointOptions(folder: folder))
            try await node.runtime.kill(second.id)
            #expect(try await node.runtime.exit(of: second.id).cause == .signal(SIGKILL))
        }
    }

    @Test func `An untouched writable layer costs next to nothing`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "wait"]))
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let folder = try node.memoryFolder()
            let dump = try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: folder))
            // The layer contains only godwit-init.
            #expect(dump.layerBytes <= .kibibytes(64))
            #expect(FileSystem.exists("\(folder)/layer.tar"))
        }
    }

    @Test func `A connection to the outside is refused beforehand, unless it is allowed`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "tcp"]))
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let folder = try node.memoryFolder()
            let blockers = try await node.runtime.checkpointBlockers(of: running.id, tcpEstablished: false)
            #expect(blockers.map(\.kind) == [.establishedTCP])
            let refused = await #expect(throws: ContainerError.self) {
                try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: folder))
            }
            #expect(refused?.code == .checkpointObstructed)
            #expect(try await node.runtime.checkpointBlockers(of: running.id, tcpEstablished: true).isEmpty)
        }
    }

    @Test func `A checkpoint waits for a connection that is about to be accepted`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "tcp", "late"]))
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: folder))
            #expect(ContainerRuntime.tcpSockets(in: "\(folder)/images").count == 2)
        }
    }

    @Test(arguments: ["node", "node, ended by CRIU", "address", "isolated"])
    func `A connection within the container is kept with the data in its queues`(network: String) async throws {
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let start = node.request("a-1", ["/probe", "tcp", "both"]) {
                    if network == "address" { $0.network = NetworkTests.network }
                    if network == "isolated" { $0.isolation = .init(owner: UserID(rawValue: "ada"), diskLimit: nil) }
                }
                let first = try await node.runtime.start(start).id
                _ = try await node.line(of: first) { $0 == "flows" }
                var options = CheckpointOptions(folder: try node.memoryFolder(), postDumpAction: .kill)
                options.tcpEstablished = network.hasSuffix("CRIU")
                _ = try await node.runtime.checkpoint(first, options)
                try await node.runtime.remove(first)
                var request = RestoreRequest(
                    id: ContainerID(rawValue: "a-2"),
                    image: node.image,
                    folder: options.folder
                )
                request.network = start.network
                request.isolation = start.isolation
                try await expectFlow(in: node.runtime.restore(request).id, on: node)
            }
        }
    }

    @Test(arguments: [false, true])
    func `An aborted lazy dump leaves no connection locked`(isIsolated: Bool) async throws {
        try await TestNode.run { node in
            let start = node.request("a-1", ["/probe", "tcp", "both"]) {
                if isIsolated { $0.isolation = .init(owner: UserID(rawValue: "ada"), diskLimit: nil) }
            }
            let id = try await node.runtime.start(start).id
            _ = try await node.line(of: id) { $0 == "flows" }
            try await node.runtime.dumpLazily(id, folder: node.memoryFolder()).memory.abort()
            try await node.runtime.thaw(id)
            try await expectFlow(in: id, on: node)
        }
    }

    /// Waits until the probe has checked more data than the queues of its sockets hold.
    private func expectFlow(in id: ContainerID, on node: TestNode) async throws {
        var left = try node.runtime.logs(of: id).tail(10_000).lines.count + 3
        let last = try await node.line(of: id) { _ in
            left -= 1
            return left == 0
        }
        #expect(last == "flows")
    }

    @Test func `A checkpoint waits for an exec command that is starting`() async throws {
        try await TestNode.run { node in
            let id = try await node.runtime.start(node.request("a-1", ["/probe", "wait"])).id
            _ = try await node.line(of: id) { $0 == "ready" }
            let began = ContinuousClock.now
            let command = try node.runtime.run(["/probe", "wait"], in: id, terminal: nil)
            defer { command.terminate() }
            async let waiting: Void = node.runtime.waitForCommands(in: id)
            for _ in 1...100 {
                #expect(try await node.runtime.checkpointBlockers(of: id, tcpEstablished: false).isEmpty)
            }
            try await waiting
            #expect(began.duration(to: .now) > .seconds(4))
        }
    }

    /// Only its own network namespace knows a socket.
    @Test(arguments: [false, true])
    func `An external Unix socket prevents a checkpoint, and an internal one does not`(hasNetwork: Bool) async throws {
        let network = hasNetwork ? NetworkTests.network : nil
        try await TestBridges.run { bridges in
            try await TestNode.run(bridge: bridges.first) { node in
                let inner = try await node.runtime.start(
                    node.request("a-1", ["/probe", "pair"]) { $0.network = network }
                )
                _ = try await node.line(of: inner.id) { $0 == "ready" }
                #expect(try await node.runtime.checkpointBlockers(of: inner.id, tcpEstablished: false).isEmpty)
                try await node.runtime.kill(inner.id)
                try await node.runtime.remove(inner.id)

                let path = "\(node.folder)/socket"
                let listening = try #require(listen(at: path))
                defer { close(listening) }
                let outer = try await node.runtime.start(
                    node.request("a-2", ["/probe", "unix", "/run.socket"]) {
                        $0.mounts = [.init(source: path, target: "/run.socket", isReadOnly: false)]
                        $0.network = network
                    }
                )
                _ = try await node.line(of: outer.id) { $0 == "ready" }
                let accepted = accept(listening, nil, nil)
                defer { close(accepted) }
                #expect(
                    try await node.runtime.checkpointBlockers(of: outer.id, tcpEstablished: false).map(\.kind) == [
                        .externalUnixSocket
                    ]
                )
                // A command has no PID file while runc starts it.
                try FileSystem.createFolder(node.runtime.folder(of: outer.id).path + "/command-1")
                let blockers = try await node.runtime.checkpointBlockers(of: outer.id, tcpEstablished: false)
                #expect(blockers.first?.reason.contains("job exec") == true)
            }
        }
    }

    @Test func `A stopped process is refused where the freezer keeps CRIU from it`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "count"]))
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            let cgroup = try node.runtime.cgroup(of: running.id)
            let program = try #require(try cgroup.processes().max())
            kill(program, SIGSTOP)
            while try !FileSystem.readText("/proc/\(program)/status").contains("State:\tT") {
                try await Task.sleep(for: .milliseconds(1))  // polls: what a signal does
            }
            let found = try await node.runtime.checkpointBlockers(of: running.id, tcpEstablished: false)
            #expect(found.map(\.kind) == (cgroup.freezerBlocksPtrace ? [.stopped] : []))
            kill(program, SIGCONT)
            _ = try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: try node.memoryFolder()))
        }
    }

    /// The program is stopped between the search for blockers and the dump.
    @Test func `Cancelling a dump that the freezer blocks thaws the container`() async throws {
        try await TestNode.run { node in
            let script = """
                #!/bin/sh
                case "$*" in *' checkpoint '*)
                    freezer=$(cat \(node.folder)/freezer)
                    echo THAWED >$freezer
                    program=$(tail -n 1 ${freezer%/*}/cgroup.procs)
                    kill -STOP $program
                    until grep -q 'State:.T' /proc/$program/status; do :; done
                    echo FROZEN >$freezer
                    export DUMP_OF=\(node.folder);;
                esac
                exec runc "$@"

                """
            try FileSystem.writeAtomically(script, to: "\(node.folder)/runc", mode: 0o755)
            var configuration = node.configuration
            configuration.runc = "\(node.folder)/runc"
            let criu = await NodeFacts.shared.value.criu
            let runtime = try ContainerRuntime(configuration, slice: node.slice, criu: criu)
            let running = try await runtime.start(node.request("a-1", ["/probe", "count"]))
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            let cgroup = try runtime.cgroup(of: running.id)
            // The v2 freezer does not block CRIU.
            guard cgroup.freezerBlocksPtrace else { return }
            let place = "/sys/fs/cgroup/freezer\(node.slice.path)/a-1/freezer.state"
            try #require(FileSystem.exists(place))
            try FileSystem.writeAtomically(place, to: "\(node.folder)/freezer")
            let (folder, mark) = (try node.memoryFolder(), "DUMP_OF=\(node.folder)")
            let dump = Task { try await runtime.checkpoint(running.id, CheckpointOptions(folder: folder)) }
            // On a busy machine, twenty looks would outlast CRIU's timeout.
            var looks = 0
            var lastRunning = ContinuousClock.now
            while looks < (lastRunning.duration(to: .now) > .seconds(2) ? 3 : 20) {
                let isHeldUp = try FileSystem.list("/proc").contains { process in
                    guard Int32(process) != nil, let text = try? FileSystem.readText("/proc/\(process)/status") else {
                        return false
                    }
                    return text.contains("State:\tD")
                        && (try? FileSystem.readText("/proc/\(process)/environ"))?.contains(mark) == true
                }
                looks = isHeldUp ? looks + 1 : 0
                if !isHeldUp { lastRunning = .now }
                try await Task.sleep(for: .milliseconds(5))  // polls: what CRIU waits for
            }
            dump.cancel()
            await #expect(throws: CancellationError.self) { try await dump.value }
            #expect(try !cgroup.isFrozen())
            let program = try #require(try cgroup.processes().max())
            kill(program, SIGCONT)
            let end = try runtime.logs(of: running.id).tail(1).end
            #expect(try await node.line(of: running.id, after: end) { $0.hasPrefix("count") } != nil)
        }
    }

    @Test func `A dump that fails leaves the container running, with its quota and CRIU's reason`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(
                node.request("a-1", ["/probe", "remapped"]) { $0.cpuLimit = 0.7 }
            )
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let folder = try node.memoryFolder()
            let error = await #expect(throws: ContainerError.self) {
                try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: folder))
            }
            #expect(error?.code == .checkpointFailed)
            #expect(error?.reason.contains("whose name was deleted") == true)
            #expect(error?.details?.contains("/data/link_remap.") == true)
            let cgroup = try node.runtime.cgroup(of: running.id)
            #expect(try !cgroup.isFrozen())
            #expect(try cgroup.cpuQuota() == 0.7)
            #expect(running.process.isAlive)
            #expect(!FileSystem.exists("\(folder)/images"))
        }
    }

    @Test func `A restore that fails leaves nothing and says why`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "wait"]))
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: folder))
            try FileSystem.writeAtomically("damaged", to: "\(folder)/images/pages-1.img")
            try FileSystem.writeAtomically("damaged", to: "\(folder)/images/core-1.img")
            let request = RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: folder)
            let error = await #expect(throws: ContainerError.self) { try await node.runtime.restore(request) }
            #expect(error?.code == .restoreFailed)
            #expect(try FileSystem.list("\(node.folder)/state/containers") == ["a-1"])
            #expect(try !node.runtime.cgroup(of: request.id).exists)
            try FileSystem.removeAll("\(folder)/images/inventory.img")
            let incomplete = await #expect(throws: ContainerError.self) { try await node.runtime.restore(request) }
            #expect(incomplete?.reason.contains("inventory.img") == true)
        }
    }

    private func listen(at path: String) -> Int32? {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { bytes in
            for (index, byte) in path.utf8.enumerated() where index < bytes.count - 1 { unsafe bytes[index] = byte }
        }
        let bound = unsafe withUnsafePointer(to: &address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        return bound == 0 && Glibc.listen(descriptor, 4) == 0 ? descriptor : nil
    }
}
