internal import CPOSIX

/// Reads the container's stdout or stderr pipe, and splits it into log lines.
struct OutputStream {
    /// The maximum line length in bytes.
    ///
    /// Longer lines are split into partial lines, as in the CRI log format.
    static let lineLimit = 16 << 10

    let isErrors: Bool
    /// The pipe's end, or -1 when it has been closed.
    private(set) var descriptor: Int32
    /// The start of a line whose end has not come yet.
    private var partialLine: [UInt8] = []
    private var lastRead: Int64 = 0
    /// Whether the current line has a carriage return, as a progress bar does, so that it is logged without buffering.
    private var isRedrawn = false

    init(isErrors: Bool, descriptor: Int32) {
        self.isErrors = isErrors
        self.descriptor = descriptor
    }

    var isOpen: Bool { descriptor >= 0 }

    /// Copies one buffer from the pipe, so that other events are not starved; false if there was no data.
    @discardableResult
    mutating func copy(to log: inout LogWriter, and recorder: inout StreamRecorder?) -> Bool {
        guard isOpen, let buffer = readPipe(descriptor) else { return false }
        let count = buffer.count
        guard count > 0 else {
            close(descriptor)
            descriptor = -1
            return false
        }
        recorder?.append(buffer, isErrors: isErrors)
        lastRead = wallClockNanoseconds()
        var batch = log.batch(isErrors: isErrors, nanoseconds: lastRead)
        var start = 0
        while start < count {
            let end = buffer[start..<count].firstIndex(of: UInt8(ascii: "\n")) ?? count
            var from = start
            while partialLine.count + end - from > Self.lineLimit {
                let cut = from + Self.lineLimit - partialLine.count
                partialLine += buffer[from..<cut]
                batch.append(partialLine[...], isPartial: true)
                partialLine.removeAll(keepingCapacity: true)
                from = cut
            }
            if end < count {
                isRedrawn = false
                if partialLine.isEmpty {
                    batch.append(buffer[from..<end], isPartial: false)
                } else {
                    partialLine += buffer[from..<end]
                    batch.append(partialLine[...], isPartial: false)
                    partialLine.removeAll(keepingCapacity: true)
                }
            } else {
                partialLine += buffer[from..<end]
                isRedrawn = isRedrawn || buffer[from..<end].contains(UInt8(ascii: "\r"))
            }
            start = end + 1
        }
        // A progress bar may not end its line for hours.
        if isRedrawn {
            batch.append(partialLine[...], isPartial: true)
            partialLine.removeAll(keepingCapacity: true)
        }
        log.write(batch)
        return true
    }

    /// Copies all pending data from the pipe, and leaves it open.
    mutating func flush(to log: inout LogWriter, and recorder: inout StreamRecorder?) {
        // Stop after just over 1 MiB, the most that a pipe holds. Any further data would come from a writer outside the
        // container.
        for _ in 0..<17 { guard copy(to: &log, and: &recorder) else { break } }
    }

    /// Closes the pipe, and logs any text after the last newline.
    mutating func finish(in log: inout LogWriter) {
        if isOpen {
            close(descriptor)
            descriptor = -1
        }
        // If the container was killed after a checkpoint, log its last line as partial: the restored container finishes
        // it. A follower must get no newline that the program has not written.
        let isDumped = ["frozen", "frozen.killed"].contains { (mark: String) in unsafe access(mark, F_OK) == 0 }
        endLine(in: &log, isPartial: isDumped || log.isFollowed)
    }

    mutating func endLine(in log: inout LogWriter, isPartial: Bool = false) {
        if partialLine.isEmpty, !isRedrawn { return }
        isRedrawn = false
        // A partial line keeps the time at which it was read, because its continuation may already have been logged on
        // another node. For a follower it is logged at the checkpoint, before there can be a continuation.
        let keepsTime = isPartial && !log.isFollowed
        var batch = log.batch(isErrors: isErrors, nanoseconds: keepsTime ? lastRead : wallClockNanoseconds())
        batch.append(partialLine[...], isPartial: isPartial)
        partialLine = []
        log.write(batch)
    }
}
