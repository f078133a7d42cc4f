package import JobModel
internal import Glibc
internal import LinuxSystem

/// One line of a container's output.
package struct LogLine: Sendable, Equatable {
    /// The stream to which a line was written.
    package enum Stream: String, Sendable, Codable { case standardOutput = "stdout", standardError = "stderr" }

    /// How much a job has written to a stream since its first start; see ``FollowedOutput``.
    package struct Mark: Sendable, Equatable {
        /// The number of bytes.
        package var offset: UInt64
        /// The CRC-32 of those bytes.
        package var checksum: UInt32
        /// Whether the container writes no more.
        package var isEnd: Bool
    }

    package var writtenAt: Timestamp
    package var stream: Stream
    /// Whether the line was split, and the next line of the same stream continues it.
    package var isPartial: Bool
    /// The raw bytes, without the newline.
    package var bytes: [UInt8]
    /// Whether the line is not the job's, but says that lines are missing.
    package var isGap = false
    /// Set if the line is empty and only states its stream's position.
    package var mark: Mark?

    /// The line as text; invalid UTF-8 becomes U+FFFD.
    package var text: String { String(decoding: bytes, as: UTF8.self) }

    /// Reads `<unix ns> <stdout|stderr> <F|P|G> text`, or a mark with `<AT|END> offset checksum`.
    init?(parsing line: ArraySlice<UInt8>) {
        let parts = line.split(separator: UInt8(ascii: " "), maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 4, let moment = Int64(String(decoding: parts[0], as: UTF8.self)),
            let stream = Stream(rawValue: String(decoding: parts[1], as: UTF8.self))
        else { return nil }
        writtenAt = Timestamp(rawValue: moment)
        self.stream = stream
        guard parts[2].count == 1 else {
            let numbers = String(decoding: parts[3], as: UTF8.self).split(separator: " ")
            guard numbers.count == 2, let offset = UInt64(numbers[0]), let checksum = UInt32(numbers[1]) else {
                return nil
            }
            mark = Mark(offset: offset, checksum: checksum, isEnd: parts[2].elementsEqual("END".utf8))
            isPartial = true
            bytes = []
            return
        }
        isPartial = parts[2].first == UInt8(ascii: "P")
        isGap = parts[2].first == UInt8(ascii: "G")
        bytes = Array(parts[3])
    }
}

/// A position in a container's log, between two lines; files are numbered from 1 and never renamed.
package struct LogPosition: Sendable, Hashable, Comparable, Codable {
    /// Number of the file, from 1.
    package var file: Int
    /// Bytes from the beginning of that file, always at the beginning of a line.
    package var offset: Int64
    package init(file: Int, offset: Int64) {
        self.file = file
        self.offset = offset
    }
    /// The start of the log; reading from here begins with the oldest remaining file.
    package static let beginning = LogPosition(file: 1, offset: 0)
    package static func < (left: Self, right: Self) -> Bool { (left.file, left.offset) < (right.file, right.offset) }
}

/// Reads the log that a shim writes, while it is being written and rotated.
package struct LogReader: Sendable {
    let folder: String
    /// What precedes the number in the name of each file.
    let prefix: String
    /// The log's only file, if it is held in memory; the folder is not read then.
    private var loadedFile: (number: Int, content: [UInt8])?
    let isOpen: @Sendable () -> Bool

    /// Reads the log of a job's main container in a folder, or that of an extra container.
    ///
    /// `isOpen` says whether more output can follow.
    package init(folder: String, container: String? = nil, isOpen: @escaping @Sendable () -> Bool) {
        self.folder = folder
        prefix = container.map { "container-\($0)." } ?? ""
        self.isOpen = isOpen
    }

    /// Reads a complete log that consists of one small file.
    package init(file number: Int, content: [UInt8]) {
        self.init(folder: "") { false }
        loadedFile = (number, content)
    }

    /// The size of one read, which bounds the memory that a slow consumer can tie up.
    static let chunkBytes = 256 << 10

    /// The maximum number of bytes that ``tail(_:)`` returns, so that long lines cannot exhaust the agent's memory.
    static let tailBytes = 16 << 20

    /// The most partial lines that ``tail(_:)`` keeps per file; a progress bar adds a partial line at each redraw.
    private static let tailParts = 50_000

    /// Returns the last `count` lines, or fewer if they are very long, and the position after them.
    package func tail(_ count: Int) throws -> (lines: [LogLine], end: LogPosition) {
        var lines: [LogLine] = []
        var bytes = 0
        let files = fileNumbers()
        var end = LogPosition(file: files.last ?? 1, offset: 0)
        for number in files.reversed() {
            var fileLines: [LogLine] = []
            var position = LogPosition(file: number, offset: 0)
            while let chunk = read(at: position), !chunk.isEmpty {
                let parsed = Self.lines(in: chunk)
                if parsed.consumed == 0 { break }
                fileLines += parsed.lines
                position.offset += Int64(parsed.consumed)
                // Drop lines that cannot be in the result, so that memory does not grow with the file.
                if fileLines.count > 2 * count + 2000 {
                    let needed = fileLines.suffix(wholeLines: count + 1, isPartial: \.isPartial).count
                    fileLines.removeFirst(fileLines.count - min(needed, count + Self.tailParts))
                }
                Self.trim(&fileLines, to: Self.tailBytes - bytes)
            }
            if number == files.last { end = position }
            lines = fileLines + lines
            bytes += fileLines.reduce(0) { $0 + $1.bytes.count }
            if lines.count(where: { !$0.isPartial }) > count || bytes >= Self.tailBytes / 2 { break }
            if lines.count >= count + Self.tailParts { break }
        }
        return (Array(lines.suffix(wholeLines: count, isPartial: \.isPartial)), end)
    }

    /// Drops the oldest lines until the rest take at most `limit` bytes.
    private static func trim(_ lines: inout [LogLine], to limit: Int) {
        var sum = 0
        var kept = 0
        for line in lines.reversed() {
            sum += line.bytes.count
            if sum > limit { break }
            kept += 1
        }
        lines.removeFirst(lines.count - kept)
    }

    /// Follows the log from a position until the container has exited and all lines have been read.
    package func follow(from position: LogPosition = .beginning) -> LogLines {
        LogLines(reader: self, position: position)
    }

    /// Reads one chunk of lines and advances `position`; empty if there is nothing new.
    ///
    /// If rotation has deleted unread files, it returns a line that reports the gap.
    package func next(_ position: inout LogPosition, withMarks: Bool = false) -> [LogLine] {
        while true {
            if let chunk = read(at: position) {
                let parsed = Self.lines(in: chunk, withMarks: withMarks)
                if parsed.consumed > 0 {
                    position.offset += Int64(parsed.consumed)
                    if parsed.lines.isEmpty { continue }
                    return parsed.lines
                }
            }
            let files = fileNumbers()
            guard let next = files.first(where: { $0 > position.file }) else { return [] }
            // The next file exists, so the current file is complete. Read it once more, since lines may have been added
            // after the read above.
            if let chunk = read(at: position), Self.lines(in: chunk).consumed > 0 { continue }
            let isGap = next > position.file + 1 || (!files.contains(position.file) && position.offset == 0)
            position = LogPosition(file: next, offset: 0)
            guard isGap else { continue }
            // Give the notice the next line's time, so that clients which resume by time see the lines in order.
            let after = read(at: position).flatMap { Self.lines(in: $0).lines.first }
            return [Self.gap(at: after?.writtenAt ?? WallClock.now())]
        }
    }

    /// Like ``next(_:)``, but skips all except the last chunk, so that its cost is bounded however much was written.
    package func newest(_ position: inout LogPosition) -> [LogLine] {
        var lines: [LogLine] = []
        // Read the last two files, because just after a rotation the older one still has unread lines.
        for number in fileNumbers().suffix(2) where number >= position.file {
            let size = FileSystem.status(path(of: number))?.size.rawValue ?? 0
            let unread = number == position.file ? position.offset : 0
            let start = max(unread, size - Int64(Self.chunkBytes))
            guard start < size, let chunk = read(at: LogPosition(file: number, offset: start)) else { continue }
            // If the chunk starts in the middle of a line, that line lacks its header, does not parse and is left out.
            let parsed = Self.lines(in: chunk)
            lines += parsed.lines
            position = LogPosition(file: number, offset: start + Int64(parsed.consumed))
        }
        return lines
    }

    private static func gap(at time: Timestamp) -> LogLine {
        let text =
            "\(time.rawValue) stderr G godwit: older lines are missing here: the log was rotated before they were read"
        guard let line = LogLine(parsing: Array(text.utf8)[...]) else {
            preconditionFailure("a log line of our own is malformed: \(text)")
        }
        return line
    }

    /// Parses the complete lines of a chunk, and returns how many bytes they take.
    private static func lines(in chunk: [UInt8], withMarks: Bool = false) -> (lines: [LogLine], consumed: Int) {
        var lines: [LogLine] = []
        var start = 0
        while let end = chunk[start...].firstIndex(of: UInt8(ascii: "\n")) {
            if let line = LogLine(parsing: chunk[start..<end]), withMarks || line.mark == nil { lines.append(line) }
            start = end + 1
        }
        return (lines, start)
    }

    /// The name of the log file with this number.
    package static func fileName(_ number: Int) -> String {
        String(repeating: "0", count: max(0, 10 - String(number).count)) + "\(number).log"
    }

    private func read(at position: LogPosition) -> [UInt8]? {
        if let loadedFile {
            return position.file == loadedFile.number ? Array(loadedFile.content.dropFirst(Int(position.offset))) : nil
        }
        guard let file = try? OwnedDescriptor(opening: path(of: position.file), O_RDONLY) else { return nil }
        var bytes = [UInt8](repeating: 0, count: Self.chunkBytes)
        let number = file.rawValue
        let count = unsafe bytes.withUnsafeMutableBytes {
            unsafe pread(number, $0.baseAddress, $0.count, off_t(position.offset))
        }
        guard count > 0 else { return nil }
        bytes.removeLast(bytes.count - count)
        return bytes
    }

    private func path(of number: Int) -> String { "\(folder)/\(prefix)\(Self.fileName(number))" }

    /// The numbers of the log's remaining files, in order.
    package func fileNumbers() -> [Int] {
        if let loadedFile { return [loadedFile.number] }
        let names = ((try? FileSystem.list(folder)) ?? []).filter { $0.hasPrefix(prefix) && $0.hasSuffix(".log") }
        return names.compactMap { Int($0.dropFirst(prefix.count).dropLast(4)) }.sorted()
    }
}

/// A container's log lines as they are written.
package struct LogLines: AsyncSequence, Sendable {
    package typealias Element = LogLine
    let reader: LogReader
    let position: LogPosition

    package func makeAsyncIterator() -> Iterator { Iterator(reader: reader, position: position) }

    /// Reads ahead by one chunk at most; `position` is the start of the next chunk.
    package struct Iterator: AsyncIteratorProtocol {
        let reader: LogReader
        package private(set) var position: LogPosition
        private var ready: [LogLine] = []
        private var index = 0

        init(reader: LogReader, position: LogPosition) {
            self.reader = reader
            self.position = position
        }

        /// Waits for a line; nil when the container has ended and no more can come, or the task was cancelled.
        package mutating func next() async -> LogLine? {
            while index == ready.count {
                // Check before reading, so that the read cannot miss the container's last lines.
                let canContinue = reader.isOpen()
                ready = reader.next(&position)
                index = 0
                if !ready.isEmpty { break }
                guard canContinue else { return nil }
                do { try await Task.sleep(for: .milliseconds(100)) } catch { return nil }
            }
            defer { index += 1 }
            return ready[index]
        }
    }
}
