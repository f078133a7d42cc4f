import Reports
import JobModel
import Glibc
import Synchronization

/// An output stream: a terminal, a pipe or, in tests, a buffer.
///
/// All output of commands passes through here. Control characters are escaped for a terminal, and pipes and files get
/// every byte.
final class OutputChannel: Sendable {
    let isTerminal: Bool
    /// The terminal's width in columns.
    ///
    /// It is nil for pipes and files, whose lines are never shortened.
    let width: Int?
    let height: Int?
    private let writeBytes: @Sendable ([UInt8]) throws -> Bool
    /// The bytes of an incomplete UTF-8 character at the end of the last write.
    private let partialCharacter = Mutex<[UInt8]>([])

    /// `writeBytes` must write all bytes, and return false if the output is closed; other errors are thrown.
    init(isTerminal: Bool, width: Int?, height: Int?, writeBytes: @escaping @Sendable ([UInt8]) throws -> Bool) {
        self.isTerminal = isTerminal
        self.width = width
        self.height = height
        self.writeBytes = writeBytes
    }

    /// Writes text, ignoring a closed output.
    func write(_ text: String) { try? send(text) }

    /// Writes text with terminal escape sequences, ignoring a closed output.
    func write(_ drawing: TerminalOutput) { try? send(drawing) }

    /// Writes text; throws if the output is closed.
    func send(_ text: String) throws { try writeOrThrow(Array((isTerminal ? Terminal.sanitized(text) : text).utf8)) }

    /// Writes text with terminal escape sequences; throws if the output is closed.
    func send(_ drawing: TerminalOutput) throws { try writeOrThrow(Array(drawing.text.utf8)) }

    /// Writes untrusted bytes, such as a job's log; throws if the output is closed.
    func send(_ bytes: [UInt8]) throws {
        guard isTerminal, !RawText.isEnabled else { return try writeOrThrow(bytes) }
        let text = partialCharacter.withLock { partialCharacter in
            let all = partialCharacter + bytes
            partialCharacter = all.suffix(Self.partialCharacterLength(all))
            return String(decoding: all.dropLast(partialCharacter.count), as: UTF8.self)
        }
        try writeOrThrow(Array(escapingControls(text).utf8))
    }

    /// Flushes a trailing incomplete UTF-8 character as a replacement character.
    func finish() {
        write(String(decoding: partialCharacter.withLock { exchange(&$0, with: []) }, as: UTF8.self))
    }

    private func writeOrThrow(_ bytes: [UInt8]) throws {
        if !bytes.isEmpty, try !writeBytes(bytes) { throw OutputClosed() }
    }

    /// Counts the bytes of an incomplete UTF-8 character at the end.
    ///
    /// The number of leading 1 bits in a character's first byte is its length in bytes. Continuation bytes have a
    /// single leading 1 bit.
    private static func partialCharacterLength(_ bytes: [UInt8]) -> Int {
        for (count, byte) in zip(1...3, bytes.reversed()) {
            let ones = (~byte).leadingZeroBitCount
            if ones != 1 { return ones > count ? count : 0 }
        }
        return 0
    }

    static func standardOutput() -> OutputChannel { channel(STDOUT_FILENO) }
    static func standardError() -> OutputChannel { channel(STDERR_FILENO) }

    private static func channel(_ descriptor: Int32) -> OutputChannel {
        let isTerminal = isatty(descriptor) == 1
        var size = winsize()
        if isTerminal { _ = unsafe ioctl(descriptor, UInt(TIOCGWINSZ), &size) }
        return OutputChannel(
            isTerminal: isTerminal,
            width: isTerminal ? (size.ws_col > 0 ? Int(size.ws_col) : 80) : nil,
            height: isTerminal ? (size.ws_row > 0 ? Int(size.ws_row) : 24) : nil,
            writeBytes: { bytes in
                guard let code = File.write(bytes, to: descriptor) else { return true }
                if [EPIPE, ECONNRESET, EBADF].contains(code) || isTerminal { return false }
                throw CommandFailure(.failure, "cannot write the output: \(unsafe String(cString: strerror(code)))")
            }
        )
    }
}

/// The reader of standard output has closed it.
struct OutputClosed: Error {}
