/// Boxes a large optional that is usually nil, so that it takes one word.
///
/// It compares and encodes like a plain optional, so adding it to a property does not change the stored format.
@propertyWrapper @usableFromInline
package struct BoxedOptional<Value: Sendable>: Sendable {
    @usableFromInline var boxed: Boxed<Value>?

    @inlinable
    package init(wrappedValue: Value?) { boxed = wrappedValue.map { Boxed(wrappedValue: $0) } }

    /// The value, if there is one.
    @inlinable package var wrappedValue: Value? {
        get { boxed?.wrappedValue }
        set { self = BoxedOptional(wrappedValue: newValue) }
    }
}

extension BoxedOptional: Equatable where Value: Equatable {
    @usableFromInline
    package static func == (left: Self, right: Self) -> Bool {
        left.boxed?.box === right.boxed?.box || left.wrappedValue == right.wrappedValue
    }
}

extension BoxedOptional: Codable where Value: Codable {
    @usableFromInline
    package init(from decoder: any Decoder) throws { self.init(wrappedValue: try Value?(from: decoder)) }

    @usableFromInline
    package func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

extension KeyedDecodingContainer {
    /// Decodes a missing key as nil; a synthesized `init(from:)` uses this overload for a ``BoxedOptional`` property.
    package func decode<Value: Codable>(_: BoxedOptional<Value>.Type, forKey key: Key) throws -> BoxedOptional<Value> {
        BoxedOptional(wrappedValue: try decodeIfPresent(Value.self, forKey: key))
    }
}

extension KeyedEncodingContainer {
    /// Encodes the value, or omits the key if the value is nil.
    package mutating func encode<Value: Codable>(_ optional: BoxedOptional<Value>, forKey key: Key) throws {
        if let value = optional.wrappedValue { try encode(value, forKey: key) }
    }
}
