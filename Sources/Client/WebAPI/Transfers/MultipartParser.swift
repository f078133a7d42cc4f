import Glibc
import NIOCore
import NIOHTTP1

/// A streaming parser for `multipart/form-data` (RFC 7578), which buffers little more than one chunk of input.
struct MultipartParser {
    enum Event: Equatable {
        case part(String, fileName: String?)
        /// Content of the current part.
        case data([UInt8])
    }

    private enum State { case preamble, afterDelimiter, content, done }

    private static let headerLimit = 8 << 10
    private static let partLimit = 10_000
    private static let malformed = APIError(.badRequest, "the body is not a complete multipart/form-data form")

    private let delimiter: [UInt8]
    private var state = State.preamble
    /// Begins with a line end, so that the first delimiter looks like the others.
    private var buffer = Array("\r\n".utf8)
    private var partCount = 0

    /// Returns nil if the content type is not `multipart/form-data`.
    init?(_ headers: HTTPHeaders) throws {
        guard let type = headers.first(name: "content-type"), type.lowercased().hasPrefix("multipart/form-data") else {
            return nil
        }
        guard let boundary = Self.parameters(of: type)["boundary"], (1...70).contains(boundary.utf8.count) else {
            throw Self.malformed
        }
        delimiter = Array("\r\n--\(boundary)".utf8)
    }

    mutating func read(_ call: APICall, limit: Int, _ emit: (Event) throws -> Void) async throws {
        try await call.forEachChunk(limit: limit) { try feed(Array($0.readableBytesView), emit) }
        try finish()
    }

    func finish() throws { guard state == .done else { throw Self.malformed } }

    mutating func feed(_ bytes: [UInt8], _ emit: (Event) throws -> Void) throws {
        guard state != .done else { return }
        buffer += bytes
        while state != .done, try state == .afterDelimiter ? readHeaders(emit) : readContent(emit) {}
    }

    /// Consumes content up to the next delimiter, and returns false if the buffer does not contain one yet.
    private mutating func readContent(_ emit: (Event) throws -> Void) throws -> Bool {
        let found = position(of: delimiter)
        // The end of the buffer may be the beginning of a delimiter.
        let count = found ?? max(0, buffer.count - delimiter.count + 1)
        if state == .content, count > 0 { try emit(.data(Array(buffer[..<count]))) }
        buffer.removeFirst(count + (found == nil ? 0 : delimiter.count))
        if found != nil { state = .afterDelimiter }
        return found != nil
    }

    private mutating func readHeaders(_ emit: (Event) throws -> Void) throws -> Bool {
        if buffer.starts(with: "--".utf8) {
            state = .done
            return false
        }
        let found = position(of: Array("\r\n\r\n".utf8))
        // The last three bytes may be the beginning of the empty line.
        guard found ?? buffer.count - 3 <= Self.headerLimit else { throw Self.malformed }
        guard let end = found else { return false }
        let lines = String(decoding: buffer[..<end], as: UTF8.self).split(separator: "\r\n" as Character)
        let values = lines.first { $0.lowercased().hasPrefix("content-disposition:") }.map(Self.parameters)
        guard let name = values?["name"] else { throw Self.malformed }
        partCount += 1
        guard partCount <= Self.partLimit else {
            throw APIError(.payloadTooLarge, "a form may have at most \(Self.partLimit) parts")
        }
        try emit(.part(name, fileName: values?["filename"]))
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

    /// Parses a header's `name=value` and `name="value"` parameters; browsers and curl encode a quote as `%22`.
    private static func parameters(of header: some StringProtocol) -> [String: String] {
        var values: [String: String] = [:]
        var name = ""
        var value: String?
        var isQuoted = false
        for scalar in (String(header) + ";").unicodeScalars {
            if scalar == "\"" {
                isQuoted.toggle()
            } else if scalar == ";", !isQuoted {
                values[name.lowercased()] = value?.replacing("%22", with: "\"")
                name = ""
                value = nil
            } else if value != nil {
                value?.unicodeScalars.append(scalar)
            } else if scalar == "=" {
                value = ""
            } else if scalar != " " {
                name.unicodeScalars.append(scalar)
            }
        }
        return values
    }
}
