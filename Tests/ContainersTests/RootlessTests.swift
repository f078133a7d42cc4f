import JobModel
import Testing

@testable import Containers
@testable import LinuxSystem

@Suite(.timeLimit(.minutes(5)))
struct RootlessTests {
    @Test func `A portable container resumes in a new one, outside the node's users`() async throws {
        try await TestNode.run { node in
            func request(_ id: String) -> StartRequest {
                node.request(id, ["/probe", "count"]) { ($0.setup.isPortable, $0.memoryLimit) = (true, .mebibytes(64)) }
            }
            let first = try await node.runtime.start(request("a-1"))
            _ = try await node.line(of: first.id) { $0 == "count 3" }
            let dump = try await node.runtime.checkpoint(
                first.id,
                CheckpointOptions(folder: try node.memoryFolder(), postDumpAction: .kill)
            )
            let last = try node.runtime.logs(of: first.id).tail(1).lines.last?.text.split(separator: " ").last
            var restore = request("a-2")
            restore.checkpoint = dump.folder
            let second = try await node.runtime.start(restore)
            let next = try await node.line(of: second.id) { $0.hasPrefix("count") }
            #expect(next == last.flatMap { Int($0) }.map { "count \($0 + 1)" })
            #expect(FileSystem.status("/proc/\(second.process.pid)")?.user == UserNamespace.firstID)
            #expect(try node.runtime.cgroup(of: second.id).memoryLimit() == .mebibytes(64))
        }
    }

    @Test func `Limits of a process are lowered in place, and a damaged image is left alone`() {
        func image(_ soft: [UInt8], _ hard: [UInt8]) -> [UInt8] {
            let limit = [0x08] + soft + [0x10] + hard
            let nested = [0x0A, 0x42, 0x1A].reduce(limit) { [$1, UInt8($0.count)] + $0 }
            return [UInt8](repeating: 0, count: 12) + [0x08, 0x01] + nested
        }
        let large = image([0x05], [0x80, 0x80, 0x20])
        #expect(CoreImage.loweringLimits(in: large, to: [4096]) == image([0x05], [0x80, 0xA0, 0x00]))
        #expect(CoreImage.loweringLimits(in: large, to: [.max]) == large)
        for length in 0..<large.count {
            #expect(CoreImage.loweringLimits(in: Array(large[..<length]), to: [1]) == Array(large[..<length]))
        }
    }

    @Test func `Subordinate IDs are found by name or number, if there are enough`() {
        let text = "bob:100000:65536\nada:200000:1000\nbroken\n1001:300000:65536\n"
        #expect(Privileges.firstSubordinateID(of: ["1001", "ada"], in: text) == 300_000)
        #expect(Privileges.firstSubordinateID(of: ["ada"], in: text) == nil)
    }
}
