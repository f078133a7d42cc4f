import FoundationEssentials

/// Encodes the values of the replicated state as JSON with sorted keys, so that equal values give equal bytes.
///
/// JSON is larger than a binary format, but releases with more or fewer fields can read it, and so can any SQLite tool.
package enum StateCoding {
    /// Encodes a value; throws for infinities, which the state never accepts.
    package static func encode(_ value: some Encodable) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return [UInt8](try encoder.encode(value))
    }

    /// Reads a value back; commands and whole states need the `userInfo` of the features.
    package static func decode<Value: Decodable>(
        _ type: Value.Type,
        from bytes: [UInt8],
        userInfo: [CodingUserInfoKey: any Sendable] = [:]
    ) throws -> Value {
        let decoder = JSONDecoder()
        decoder.userInfo = userInfo
        return try decoder.decode(type, from: Data(bytes))
    }
}
