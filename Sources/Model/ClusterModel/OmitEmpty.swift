/// A type with a value that means "nothing", such as false or an empty list.
@usableFromInline
package protocol HasEmptyValue: Codable, Equatable {
    /// The value that is not stored.
    static var emptyValue: Self { get }
}

extension Bool: HasEmptyValue {
    @usableFromInline package static var emptyValue: Bool { false }
}

extension Array: HasEmptyValue where Element: Codable & Equatable {
    @usableFromInline package static var emptyValue: Self { [] }
}

extension Dictionary: HasEmptyValue where Key: Codable, Value: Codable & Equatable {
    @usableFromInline package static var emptyValue: Self { [:] }
}

/// A field that is not stored while it is empty, and is empty where a stored record lacks it.
///
/// A type can therefore gain such a field without a migration, and without making it optional.
@propertyWrapper @usableFromInline
package struct OmitEmpty<Value: HasEmptyValue & Sendable>: Sendable, Equatable {
    /// The value.
    @usableFromInline package var wrappedValue: Value

    @inlinable
    package init(wrappedValue: Value) { self.wrappedValue = wrappedValue }
}

extension OmitEmpty: Hashable where Value: Hashable {}

extension OmitEmpty: Codable {
    @usableFromInline
    package init(from decoder: any Decoder) throws { wrappedValue = try Value(from: decoder) }

    @usableFromInline
    package func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

extension KeyedDecodingContainer {
    /// Decodes a missing key as the empty value; a synthesized `init(from:)` uses this for an ``OmitEmpty`` property.
    package func decode<Value>(_: OmitEmpty<Value>.Type, forKey key: Key) throws -> OmitEmpty<Value> {
        OmitEmpty(wrappedValue: try decodeIfPresent(Value.self, forKey: key) ?? .emptyValue)
    }
}

extension KeyedEncodingContainer {
    /// Encodes the value, or omits the key if the value is empty.
    package mutating func encode<Value>(_ field: OmitEmpty<Value>, forKey key: Key) throws {
        if field.wrappedValue != .emptyValue { try encode(field.wrappedValue, forKey: key) }
    }
}
