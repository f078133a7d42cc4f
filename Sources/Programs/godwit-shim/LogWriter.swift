internal import CLinux
internal import CPOSIX

/// The lines from one read of a pipe, in the log's format: `<unix ns> <stdout|stderr> <F|P> text`.
///
/// `F` marks a full line and `P` a partial line, as in the CRI log format.
struct LogBatch {
    private let prefix: [UInt8]
    private(set) var bytes: [UInt8] = []
    private(set) var lineCount = 0

    init(stream: String, nanoseconds: Int64) { prefix = Array("\(nanoseconds) \(stream) ".utf8) }

    /// Adds one line.
    ///
    /// `isPartial` means that the stream's next line continues it.
    mutating func append(_ text: ArraySlice<UInt8>, isPartial: Bool) {
        bytes += prefix
        bytes.append(UInt8(ascii: isPartial ? "P" : "F"))
        bytes.append(UInt8(ascii: " "))
        bytes += text
        bytes.append(UInt8(ascii: "\n"))
        lineCount += 1
    }
}

/// Writes the container's log to files of limited size, and deletes the oldest.
///
/// The files are named `0000000001.log`, `0000000002.log` and so on.
///
/// No file is ever renamed, so a reader that follows the log keeps its position. A full disk must not stop the
/// container, so lines that cannot be written are dropped, and their count is logged once writing works again.
struct LogWriter {
    private let folder: String
    private let prefix: String
    private let fileBytes: Int
    private let fileCount: Int
    private var descriptor: Int32 = -1
    private var number: Int
    private var size = 0
    private var unreportedLineCount = 0
    /// The total number of lines that could not be written.
    private(set) var droppedLineCount = 0

    init(folder: String, _ specification: ShimSpecification) {
        self.folder = folder
        prefix = specification.logPrefix
        number = specification.lastLogFile
        fileBytes = specification.logFileBytes
        fileCount = specification.logFileCount
        guard number > 0 else { return }
        // With a new file for each run, a few restarts would delete the output of a sidecar's first crash.
        descriptor = unsafe godwit_open(path(number), O_WRONLY | O_APPEND | O_CLOEXEC, 0)
        if descriptor >= 0 { size = Int(lseek(descriptor, 0, SEEK_END)) }
    }

    mutating func write(_ batch: LogBatch) {
        if batch.lineCount == 0 { return }
        if unreportedLineCount > 0 { reportDropped() }
        if !append(batch.bytes) {
            droppedLineCount += batch.lineCount
            unreportedLineCount += batch.lineCount
        }
    }

    mutating func finish() {
        if unreportedLineCount > 0 { reportDropped() }
        if descriptor >= 0 { close(descriptor) }
        descriptor = -1
    }

    private mutating func reportDropped() {
        var note = LogBatch(stream: "stderr", nanoseconds: wallClockNanoseconds())
        let text =
            "godwit: \(unreportedLineCount) lines are missing here: they could not be written (is the disk full?)"
        note.append(Array(text.utf8)[...], isPartial: false)
        if append(note.bytes) { unreportedLineCount = 0 }
    }

    /// Writes all or nothing.
    private mutating func append(_ bytes: [UInt8]) -> Bool {
        if descriptor < 0 || (size > 0 && size + bytes.count > fileBytes) { openNext() }
        guard descriptor >= 0 else { return false }
        if writeAll(bytes, to: descriptor) {
            size += bytes.count
            return true
        }
        _ = ftruncate(descriptor, size)
        return false
    }

    private mutating func openNext() {
        if descriptor >= 0 { close(descriptor) }
        // Create the folder lazily, because many tasks print nothing.
        if number == 0 { _ = unsafe mkdir(folder, 0o755) }
        // Delete the oldest file first, which frees space on a full disk.
        if number >= fileCount { _ = unsafe unlink(path(number - fileCount + 1)) }
        descriptor = unsafe godwit_open(path(number + 1), O_WRONLY | O_CREAT | O_APPEND | O_TRUNC | O_CLOEXEC, 0o640)
        if descriptor < 0 { return }
        number += 1
        size = 0
    }

    private func path(_ number: Int) -> String {
        let digits = String(number)
        return "\(folder)/\(prefix)\(String(repeating: "0", count: max(0, 10 - digits.utf8.count)))\(digits).log"
    }
}
