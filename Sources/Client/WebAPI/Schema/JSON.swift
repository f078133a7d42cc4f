import ClusterModel

/// A JSON value for building output.
enum JSON: Sendable, ExpressibleByStringInterpolation, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral {
    case string(String)
    /// Text that is emitted verbatim: a number, a Boolean or JSON that is already encoded.
    case literal(String)
    case array([JSON])
    case object([String: JSON])

    static let yes = literal("true")

    init(stringLiteral text: String) { self = .string(text) }
    init(arrayLiteral elements: JSON...) { self = .array(elements) }
    init(dictionaryLiteral members: (String, JSON)...) { self = .object(Dictionary(members) { $1 }) }

    /// The value encoded as one line of JSON, with sorted keys.
    var text: String {
        switch self {
        case .string(let text): jsonString(text)
        case .literal(let text): text
        case .array(let elements): "[" + elements.map(\.text).joined(separator: ",") + "]"
        case .object(let members):
            "{" + members.sorted { $0.key < $1.key }.map { jsonString($0) + ":" + $1.text }.joined(separator: ",") + "}"
        }
    }
}
