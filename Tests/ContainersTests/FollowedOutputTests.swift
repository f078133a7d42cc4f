import JobModel
import Containers
import Glibc
import LinuxSystem
import Testing

/// A container whose client must get every byte waits for it.
@Suite struct FollowedOutputTests {
    private static let lineCount = 200_000

    /// Starts a container that prints more than its log holds, and waits until its log has all its files.
    private func start(on node: TestNode) async throws -> (id: ContainerID, reader: LogReader, logs: String) {
        let request = node.request("a-1", ["/probe", "print", "\(Self.lineCount)"]) { $0.followedOutput = .beginning }
        let running = try await node.runtime.start(request)
        let reader = try node.runtime.logs(of: running.id)
        while reader.fileNumbers().count < 3 { try await Task.sleep(for: .milliseconds(10)) }  // polls: the log
        return (running.id, reader, "\(node.folder)/state/containers/a-1/logs")
    }

    @Test(.timeLimit(.minutes(5))) func `A late reader gets every line, and the length at the end`() async throws {
        try await TestNode.run(logFileLimit: .kibibytes(16)) { node in
            let (_, reader, logs) = try await start(on: node)
            var position = LogPosition.beginning
            var lines: [LogLine] = []
            while lines.last?.mark?.isEnd != true {
                let next = reader.next(&position, withMarks: true)
                FollowedOutput(logs: logs).advance(toFile: position.file)
                if next.isEmpty { try await Task.sleep(for: .milliseconds(10)) }  // polls: the log
                lines += next.filter { $0.stream == .standardOutput }
            }
            let expected = (0..<Self.lineCount).map { "line \($0)\n" }.joined()
            let printed = lines.map { $0.text + ($0.isPartial ? "" : "\n") }.joined()
            let isEqual = printed == expected
            #expect(isEqual)
            #expect(lines.last?.mark?.offset == UInt64(expected.utf8.count))
        }
    }

    @Test(.timeLimit(.minutes(5))) func `A reader that has been gone for long holds nothing back`() async throws {
        try await TestNode.run(logFileLimit: .kibibytes(16)) { node in
            let (id, reader, logs) = try await start(on: node)
            let times = [timeval(), timeval()]
            let result = unsafe utimes(FileSystem.parent(of: logs) + "/streams/reader", times)
            #expect(result == 0)
            #expect(try await node.runtime.exit(of: id).cause == .code(0))
            #expect(reader.fileNumbers().count == 3)
        }
    }
}
