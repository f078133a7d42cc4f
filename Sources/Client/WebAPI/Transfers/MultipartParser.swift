import HTTPClient
import NIOCore
import NIOHTTP1

/// A streaming parser for `multipart/form-data` (RFC 7578).
struct MultipartParser {
    enum Event: Equatable {
        case part(String, fileName: String?)
        /// Content of the current part.
        case data([UInt8])
    }

    private static let headerLimit = 8 << 10
    private static let partLimit = 10_000
    private static let malformed = APIError(.badRequest, "the body is not a complete multipart/form-data form")

    private var reader: MultipartReader
    private var partCount = 0

    /// Returns nil if the content type is not `multipart/form-data`.
    init?(_ headers: HTTPHeaders) throws {
        guard let type = headers.first(name: "content-type"), type.lowercased().hasPrefix("multipart/form-data") else {
            return nil
        }
        guard let boundary = Self.parameters(of: type)["boundary"], (1...70).contains(boundary.utf8.count) else {
            throw Self.malformed
        }
        reader = MultipartReader(boundary: boundary, headerLimit: Self.headerLimit)
    }

    mutating func read(_ call: APICall, limit: Int, _ emit: (Event) throws -> Void) async throws {
        try await call.forEachChunk(limit: limit) { try feed(Array($0.readableBytesView), emit) }
        try finish()
    }

    func finish() throws { guard reader.isComplete else { throw Self.malformed } }

    mutating func feed(_ bytes: [UInt8], _ emit: (Event) throws -> Void) throws {
        var count = partCount
        defer { partCount = count }
        do {
            try reader.feed(bytes) { event in
                switch event {
                case .data(let bytes): try emit(.data(Array(bytes)))
                case .part(let lines):
                    let values = lines.first { $0.lowercased().hasPrefix("content-disposition:") }.map(Self.parameters)
                    guard let name = values?["name"] else { throw Self.malformed }
                    count += 1
                    guard count <= Self.partLimit else {
                        throw APIError(.payloadTooLarge, "a form may have at most \(Self.partLimit) parts")
                    }
                    try emit(.part(name, fileName: values?["filename"]))
                }
            }
        } catch is MultipartReader.LongHeader { throw Self.malformed }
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
