import JobModel
import Containers
import LinuxSystem
import Testing

@Suite struct LogReaderTests {
    @Test func `Following gives every line once, over rotation, and ends with the container`() async throws {
        try await TestNode.run(logFileLimit: .kibibytes(256)) { node in
            // More than one read of the pipe and one file, less than two files: nothing is rotated away before a late
            // reader, however the lines are batched.
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "print", "8000"]))
            var lines: [String] = []
            for await line in try node.runtime.logs(of: running.id).follow() where line.stream == .standardOutput {
                lines.append(line.text)
            }
            #expect(lines == (0..<8000).map { "line \($0)" })
            let files = try FileSystem.list("\(node.folder)/state/containers/a-1/logs")
            #expect(files.count > 1 && files.count <= 3)
        }
    }

    @Test func `The log is bounded, and a reader that is too late is told so`() async throws {
        try await TestNode.run(logFileLimit: .kibibytes(16)) { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "print", "20000"]))
            _ = try await node.runtime.exit(of: running.id)
            let logs = "\(node.folder)/state/containers/a-1/logs"
            let files = try FileSystem.list(logs)
            #expect(files.count == 3)
            let size = files.reduce(0) { $0 + (FileSystem.status("\(logs)/\($1)")?.size.rawValue ?? 0) }
            // A file may exceed its limit by one read of the pipe with its prefixes.
            #expect(size < 3 * (16 << 10) + 3 * (512 << 10))
            var position = LogPosition.beginning
            let first = try node.runtime.logs(of: running.id).next(&position)
            #expect(first.first?.text.contains("older lines are missing") == true)
            let (last, end) = try node.runtime.logs(of: running.id).tail(5)
            #expect(last.contains { $0.text == "line 19999" })
            var atEnd = end
            #expect(try node.runtime.logs(of: running.id).next(&atEnd).isEmpty)
        }
    }

    @Test func `The last lines come whole, however long they are`() {
        func last(_ count: Int, of pieces: String) -> String {
            // A small letter is a part of a line, a capital one its end.
            String(pieces.suffix(wholeLines: count, isPartial: \.isLowercase))
        }
        #expect(last(1, of: "AbcC") == "bcC" && last(2, of: "AbcC") == "AbcC" && last(9, of: "AbcC") == "AbcC")
        #expect(last(1, of: "ABc") == "c" && last(2, of: "ABc") == "Bc" && last(0, of: "ABc") == "")
        #expect(last(1, of: "") == "")
    }

    @Test func `A progress bar does not hide the lines before it`() throws {
        let folder = "/tmp/godwit-log-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        defer { try? FileSystem.removeAll(folder) }
        let log = "1 stdout F started\n" + String(repeating: "2 stderr P \r50%\n", count: 5000)
        try FileSystem.writeAtomically(log, to: "\(folder)/\(LogReader.fileName(1))")
        let lines = try LogReader(folder: folder) { false }.tail(2).lines
        #expect(lines.first?.text == "started")
    }

    @Test func `A line longer than the limit is kept in parts that say so`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "long", "40000"]))
            _ = try await node.runtime.exit(of: running.id)
            let lines = try node.runtime.logs(of: running.id).tail(10).lines
            #expect(lines.map(\.isPartial) == [true, true, false])
            #expect(lines.map(\.bytes.count).reduce(0, +) == 40000)
        }
    }
}
