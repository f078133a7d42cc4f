import ControlMessages
import HTTPClient
import MessageJSON
import NIOHTTP1
import SwiftProtobuf

/// A field of a request's message that is given in the path or the query.
struct Parameter: Sendable {
    var name: String
    /// The JSON keys that lead to the field.
    let keys: [String]
    let field: Field

    /// The scalar fields of a message and of its direct submessages.
    ///
    /// A job reference becomes a single string parameter.
    static func all(of type: any Message.Type) -> [Parameter] {
        Field.all(of: type).flatMap { outer -> [Parameter] in
            guard case .message(let inner) = outer.kind else {
                return [Parameter(name: outer.name, keys: [outer.name], field: outer)]
            }
            guard outer.shape == .single, inner != WireDocument.self else { return [] }
            return Field.all(of: inner).map {
                Parameter(
                    name: inner == WireJobReference.self ? outer.name : $0.name,
                    keys: [outer.name, $0.name],
                    field: $0
                )
            }
        }
        .filter {
            switch $0.field.kind {
            case .message, .bytes: false
            default: $0.field.shape != .map
            }
        }
    }

    /// Parses `text` into this field of `message`; for a repeated field, the value is appended.
    func assign<Target: Message>(_ text: String, in message: inout Target) throws {
        var value = JSON.string(text)
        var expected = "a whole number in its range"
        switch field.kind {
        case .flag:
            value = ["true", "false"].contains(text) ? .literal(text) : []
            expected = "true or false"
        case .number:
            value = Double(text).flatMap { $0.isFinite ? .literal("\($0)") : nil } ?? []
            expected = "a number"
        case .enumeration: expected = "a known name"
        default: break
        }
        let json = keys.reversed().reduce(field.shape == .list ? .array([value]) : value) { JSON.object([$1: $0]) }
        guard let part = try? Target(jsonString: json.text) else {
            throw APIError(.badRequest, "the parameter \(name) must be \(expected)")
        }
        try message.merge(serializedBytes: part.serializedBytes() as [UInt8])
    }
}

/// Percent-decodes a component of the request's URL.
func decoded(_ text: some StringProtocol, isQuery: Bool = false) throws -> String {
    if let decoded = percentDecoded(text, isQuery: isQuery) { return decoded }
    throw APIError(.badRequest, "the address is not percent-encoded UTF-8")
}

/// The names and values of a query, in their order.
func queryItems(_ query: String) throws -> [(name: String, value: String)] {
    try query.split(separator: "&").map { item in
        let name = item.prefix { $0 != "=" }
        return (
            try decoded(name, isQuery: true), try decoded(item.dropFirst(name.count + 1), isQuery: true)
        )
    }
}
