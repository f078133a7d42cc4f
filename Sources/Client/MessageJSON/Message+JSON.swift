package import SwiftProtobuf

extension Message {
    /// The message as one line of JSON, as `godwit -o json` and the HTTP API write it.
    ///
    /// This is the proto3 JSON mapping with sorted map keys, except that an empty list is `[]` instead of absent.
    package var json: String {
        get throws {
            var options = JSONEncodingOptions()
            options.useDeterministicOrdering = true
            let bytes: [UInt8] = try jsonUTF8Bytes(options: options)
            return String(decoding: EmptyLists.added(to: bytes, of: Self.self), as: UTF8.self)
        }
    }
}
