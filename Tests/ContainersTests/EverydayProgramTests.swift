import Checkpointing
import JobModel
import Containers
import Glibc
import LinuxSystem
import Testing

/// The resources that ordinary programs have open survive a restore.
@Suite struct EverydayProgramTests {
    private func count(_ line: String?) -> Int? { line?.split(separator: " ").last.flatMap { Int($0) } }

    @Test(arguments: ["timer", "watch", "semaphore", "output"])
    func `A restored program keeps its open resources`(thing: String) async throws {
        try await TestNode.run { node in
            let out = "\(node.folder)/out"
            try FileSystem.createFolder(out)
            func request(_ id: String) -> StartRequest {
                node.request(id, ["/probe", "every-day", thing]) {
                    $0.mounts = [.init(source: out, target: "/out", isReadOnly: false)]
                }
            }
            let first = try await node.runtime.start(request("a-1"))
            _ = try await node.line(of: first.id) { $0 == "count 5" }
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(first.id, CheckpointOptions(folder: folder))
            // What it does from here on is lost, and done again.
            let place = try node.runtime.logs(of: first.id).tail(1)
            let last = try #require(count(place.lines.first?.text))
            _ = try await node.line(of: first.id, after: place.end) { $0 == "count \(last + 20)" }
            _ = try await node.runtime.stop(first.id, grace: .zero)

            let second = try await node.runtime.restore(
                Containers.RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: folder)
            )
            let next = try #require(count(try await node.line(of: second.id) { $0.hasPrefix("count") }))
            #expect((6...last + 1).contains(next), "\(next) after \(last)")
            _ = try await node.line(of: second.id) { $0 == "count \(last + 30)" }
            guard thing == "output" else { return }
            let lines = try FileSystem.readText("\(out)/result").split(separator: "\n")
            #expect(lines.enumerated().allSatisfy { $0.element == "count \($0.offset)" }, "no line is lost or doubled")
        }
    }

    @Test(arguments: [false, true])
    func `A writable mapping in the place of a read-only one is restored`(isPortable: Bool) async throws {
        try await TestNode.run { node in
            func request(_ id: String) -> StartRequest {
                node.request(id, ["/probe", "remap"]) { $0.setup.isPortable = isPortable }
            }
            let first = try await node.runtime.start(request("a-1"))
            _ = try await node.line(of: first.id) { $0 == "mapped" }
            // This dump reads the mode of the read-only mapping, which the kernel then caches.
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(first.id, CheckpointOptions(folder: folder))
            kill(first.process.pid, SIGUSR1)
            try #require(try await node.line(of: first.id) { $0.hasPrefix("count") } == "count 1")
            _ = try await node.runtime.checkpoint(first.id, CheckpointOptions(folder: folder, postDumpAction: .kill))

            var portable = request("a-2")
            portable.checkpoint = folder
            let restore = Containers.RestoreRequest(id: portable.id, image: node.image, folder: folder)
            let second = try await isPortable ? node.runtime.start(portable) : node.runtime.restore(restore)
            kill(second.process.pid, SIGUSR1)
            #expect(try await node.line(of: second.id) { $0.hasPrefix("count") } == "count 2")
        }
    }

    @Test func `A connection in the accept queue does not prevent a checkpoint`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "listen"]))
            let port = try #require(
                UInt16(exactly: count(try await node.line(of: running.id) { $0.hasPrefix("port") }) ?? 0)
            )
            let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
            defer { close(client) }
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = port.bigEndian
            address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
            let result = unsafe withUnsafePointer(to: &address) { pointer in
                unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    unsafe connect(client, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
                }
            }
            #expect(result == 0)
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(running.id, CheckpointOptions(folder: folder, postDumpAction: .kill))
            let second = try await node.runtime.restore(
                Containers.RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: folder)
            )
            #expect(second.process.isAlive)
        }
    }

    /// How a restore fails, which must not count against the checkpoint.
    private func failure(of request: Containers.RestoreRequest, on node: TestNode) async -> ContainerError? {
        do {
            _ = try await node.runtime.restore(request)
            Issue.record("it was restored")
        } catch let error as ContainerError {
            guard case .refused = error.restoreProblem else { return error }
            Issue.record("\(error) counts against the checkpoint")
        } catch {
            Issue.record(error)
        }
        return nil
    }

    @Test func `A file that is missing for a while is named, and the checkpoint is as good as before`() async throws {
        try await TestNode.run { node in
            let out = "\(node.folder)/out"
            try FileSystem.createFolder(out)
            let first = try await node.runtime.start(
                node.request("a-1", ["/probe", "every-day", "output"]) {
                    $0.mounts = [.init(source: out, target: "/out", isReadOnly: false)]
                }
            )
            _ = try await node.line(of: first.id) { $0 == "count 2" }
            let folder = try node.memoryFolder()
            _ = try await node.runtime.checkpoint(first.id, CheckpointOptions(folder: folder, postDumpAction: .kill))
            let request = Containers.RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: folder)
            try FileSystem.move("\(out)/result", to: "\(out)/moved")
            let missing = await failure(of: request, on: node)
            #expect(missing?.reason.contains("the file /out/result, which the program had open, is missing") == true)
            #expect(missing?.code == .restoreObstructed)
            try FileSystem.move(out, to: "\(out)-elsewhere")
            let unmounted = await failure(of: request, on: node)
            #expect(unmounted?.reason.contains("\(out) does not exist on this node") == true)
            try FileSystem.move("\(out)-elsewhere", to: out)
            try FileSystem.move("\(out)/moved", to: "\(out)/result")
            _ = try await node.runtime.restore(request)
            _ = try await node.line(of: request.id) { $0.hasPrefix("count") }
        }
    }
}
