import FoundationEssentials
package import SwiftProtobuf
import Synchronization

/// A field of a protobuf message, as it appears in JSON.
package struct Field: Sendable {
    /// The type of a field, or of the values of a list or map.
    package enum Kind: Sendable {
        case text, bytes, flag, number, int32, uint32, int64, uint64, enumeration
        case message(any Message.Type)

        init(_ type: Any.Type) {
            switch type {
            case let message as any Message.Type: self = .message(message)
            case is String.Type: self = .text
            case is Data.Type: self = .bytes
            case is Bool.Type: self = .flag
            case is Double.Type, is Float.Type: self = .number
            case is Int32.Type: self = .int32
            case is UInt32.Type: self = .uint32
            case is Int64.Type: self = .int64
            case is UInt64.Type: self = .uint64
            default: self = .enumeration
            }
        }
    }

    /// How many values a field has.
    package enum Shape: Sendable { case single, list, map }

    /// The highest field number that is probed.
    ///
    /// A test checks that `proto/` uses no higher one.
    package static let numberLimit = 250
    private static let cache = Mutex([ObjectIdentifier: [Field]]())

    /// The key in JSON.
    package let name: String
    package let kind: Kind
    package let shape: Shape

    /// The fields of a message type, ordered by field number.
    package static func all(of type: any Message.Type) -> [Field] {
        if let fields = cache.withLock({ $0[ObjectIdentifier(type)] }) { return fields }
        let fields = (1...numberLimit).compactMap { Field(number: $0, of: type) }
        cache.withLock { $0[ObjectIdentifier(type)] = fields }
        return fields
    }

    private init?(number: Int, of type: any Message.Type) {
        var message = type.init()
        var probe = FieldProbe(number: number)
        try? message.decodeMessage(decoder: &probe)
        // Only this field is set, so the JSON begins with its name.
        guard let kind = probe.kind, let json = try? message.jsonString() else { return nil }
        name = String(json.dropFirst(2).prefix { $0 != "\"" })
        self.kind = kind
        shape = probe.shape
    }
}
