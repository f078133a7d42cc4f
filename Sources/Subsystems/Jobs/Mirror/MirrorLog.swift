import Containers
import FoundationEssentials
import Glibc
package import JobModel
import LinuxSystem

/// Copies a mirrored (external batch) job's output into container-style log files, so that `job logs` can read it.
package struct MirrorLog: Sendable {
    /// The position of the copy, saved after each write.
    struct Cursor: Codable {
        /// The read position in stdout, stderr and the batch system's log.
        var offsets: [Int64] = [0, 0, 0]
        var file = 1
        var size: Int64 = 0
    }

    let source: MirrorFolder
    let folder: String
    let fileSize: Int64
    let fileCount: Int

    private static let chunkBytes = 256 << 10
    private static let lineBytes = 16 << 10
    private var cursorFile: String { "\(folder)/cursor.json" }

    /// Copies new output; an incomplete line is copied only if `isLast`.
    package func update(at time: Timestamp, isLast: Bool) throws {
        let stored = try? JSONDecoder().decode(Cursor.self, from: Data(FileSystem.read(cursorFile)))
        var cursor = stored ?? Cursor()
        let sources = [source.standardOutput, source.standardError, source.systemLog]
        for (index, path) in sources.enumerated() where FileSystem.status(path)?.kind == .file {
            // Opening the file makes a network file system refresh its cached size.
            let file = try OwnedDescriptor(opening: path, O_RDONLY)
            let size = Int64(lseek(file.rawValue, 0, SEEK_END))
            // Start over if the script has truncated the file, as `>/dev/stderr` does.
            if size < cursor.offsets[index] { cursor.offsets[index] = 0 }
            if case let start = size - fileSize * Int64(fileCount), start > cursor.offsets[index] {
                // Skip output that rotation would remove at once. Skipping a file number tells readers that lines are
                // missing.
                cursor.offsets[index] = start
                cursor.file += 2
                cursor.size = 0
            }
            while cursor.offsets[index] < size {
                try file.seek(to: cursor.offsets[index])
                let chunk = try file.read(upTo: Self.chunkBytes)
                let isEnd = isLast && cursor.offsets[index] + Int64(chunk.count) >= size
                let prefix =
                    "\(time.rawValue) \((index == 0 ? LogLine.Stream.standardOutput : .standardError).rawValue)"
                let (lines, consumed) = Self.lines(of: chunk, prefix: prefix, isEnd: isEnd)
                if consumed == 0 { break }
                cursor.offsets[index] += Int64(consumed)
                try append(lines, at: &cursor)
            }
        }
    }

    private static func lines(of chunk: [UInt8], prefix: String, isEnd: Bool) -> (lines: [UInt8], consumed: Int) {
        var lines = [UInt8]()
        var rest = chunk[...]
        while !rest.isEmpty {
            let piece = rest.prefix(lineBytes)
            let end = piece.firstIndex(of: UInt8(ascii: "\n"))
            guard end != nil || piece.count == lineBytes || isEnd else { break }
            // As in the CRI log format, P marks a partial line and F a full one.
            lines += "\(prefix) \(end == nil ? "P" : "F") ".utf8
            lines += piece[..<(end ?? piece.endIndex)]
            lines.append(UInt8(ascii: "\n"))
            rest = rest[(end.map { $0 + 1 } ?? piece.endIndex)...]
        }
        return (lines, chunk.count - rest.count)
    }

    /// Writes at the cursor's position, so that lines copied again after a crash overwrite their first copy.
    private func append(_ lines: [UInt8], at cursor: inout Cursor) throws {
        if cursor.size >= fileSize {
            cursor.file += 1
            cursor.size = 0
        }
        if cursor.size == 0 {
            try FileSystem.createFolder(folder, mode: 0o700)
            for name in try FileSystem.list(folder) where Int(name.dropLast(4)) ?? .max <= cursor.file - fileCount {
                try FileSystem.removeAll("\(folder)/\(name)")
            }
        }
        let path = "\(folder)/\(LogReader.fileName(cursor.file))"
        let file = try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT, mode: 0o600)
        try file.seek(to: cursor.size)
        try file.write(lines, path: path)
        cursor.size += Int64(lines.count)
        _ = ftruncate(file.rawValue, off_t(cursor.size))
        try FileSystem.replace(cursorFile, with: String(decoding: JSONEncoder().encode(cursor), as: UTF8.self))
    }
}
