import Glibc

/// Splits a multipart body (RFC 2046) as it arrives, and buffers little more than one chunk of it.
package struct MultipartReader: Sendable {
    /// A piece of the body.
    package enum Event {
        /// The beginning of a part, with the lines of its header.
        case part([Substring])
        /// Content of the current part.
        case data(ArraySlice<UInt8>)
    }

    /// A part's header exceeds the limit.
    package struct LongHeader: Error {}

    private enum State { case preamble, afterDelimiter, content, done }

    private let delimiter: [UInt8]
    private let headerLimit: Int
    private var state = State.preamble
    /// Begins with a line end, so that the first delimiter looks like the others.
    private var buffer = Array("\r\n".utf8)

    package init(boundary: String, headerLimit: Int) {
        delimiter = Array("\r\n--\(boundary)".utf8)
        self.headerLimit = headerLimit
    }

    /// Whether the closing delimiter has arrived.
    package var isComplete: Bool { state == .done }

    /// Takes the next bytes; throws ``LongHeader``, or the error of `emit`.
    package mutating func feed(_ bytes: [UInt8], _ emit: (Event) throws -> Void) throws {
        guard state != .done else { return }
        buffer += bytes
        while state != .done, try state == .afterDelimiter ? readHeader(emit) : readContent(emit) {}
    }

    /// Consumes content up to the next delimiter, and returns false if the buffer does not contain one yet.
    private mutating func readContent(_ emit: (Event) throws -> Void) throws -> Bool {
        let found = position(of: delimiter)
        // The end of the buffer may be the beginning of a delimiter.
        let count = found ?? max(0, buffer.count - delimiter.count + 1)
        if state == .content, count > 0 { try emit(.data(buffer[..<count])) }
        buffer.removeFirst(count + (found == nil ? 0 : delimiter.count))
        if found != nil { state = .afterDelimiter }
        return found != nil
    }

    private mutating func readHeader(_ emit: (Event) throws -> Void) throws -> Bool {
        if buffer.starts(with: "--".utf8) {
            state = .done
            return false
        }
        let found = position(of: Array("\r\n\r\n".utf8))
        // The last three bytes may be the beginning of the empty line.
        guard found ?? buffer.count - 3 <= headerLimit else { throw LongHeader() }
        guard let end = found else { return false }
        try emit(.part(String(decoding: buffer[..<end], as: UTF8.self).split(separator: "\r\n" as Character)))
        buffer.removeFirst(end + 4)
        state = .content
        return true
    }

    /// Finds a pattern in the buffer with `memchr`, because the standard library's search is too slow for gigabytes.
    private func position(of pattern: [UInt8]) -> Int? {
        unsafe buffer.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress else { return nil }
            var start = 0
            while case let available = bytes.count - start - pattern.count + 1, available > 0,
                let hit = unsafe memchr(base + start, Int32(pattern[0]), available)
            {
                start = unsafe base.distance(to: hit)
                if unsafe memcmp(hit, pattern, pattern.count) == 0 { return start }
                start += 1
            }
            return nil
        }
    }
}
