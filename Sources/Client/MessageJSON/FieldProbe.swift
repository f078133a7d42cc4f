import FoundationEssentials
import SwiftProtobuf

/// A fake decoder that discovers a field's type from the decoding function that the message calls for it.
///
/// SwiftProtobuf has no descriptors at run time, and a generated copy of the schema could go stale.
struct FieldProbe: SwiftProtobuf.Decoder {
    /// The number of the field to probe, cleared once `nextFieldNumber` has returned it.
    var number: Int?
    /// The type of the probed field; it stays nil if the message has no field with that number.
    private(set) var kind: Field.Kind?
    private(set) var shape = Field.Shape.single
    /// The raw value to assign to an enumeration field.
    var rawValue = 1

    init(number: Int) { self.number = number }

    private mutating func record<Value>(_ value: Value) -> Value {
        kind = Field.Kind(Value.self)
        return value
    }

    private mutating func record<Value>(list value: Value) -> [Value] {
        shape = .list
        return [record(value)]
    }

    private mutating func record<Key, Value>(key: Key, _ value: Value?) -> [Key: Value] {
        shape = .map
        return value.map { [key: record($0)] } ?? [:]
    }

    private mutating func someCase<E: Enum>() -> E where E.RawValue == Int { record(E(rawValue: rawValue) ?? E()) }

    mutating func nextFieldNumber() -> Int? { number.take() }
    func handleConflictingOneOf() {}

    mutating func decodeSingularFloatField(value: inout Float) { value = record(1) }
    mutating func decodeSingularFloatField(value: inout Float?) { value = record(1 as Float) }
    mutating func decodeRepeatedFloatField(value: inout [Float]) { value = record(list: 1) }
    mutating func decodeSingularDoubleField(value: inout Double) { value = record(1) }
    mutating func decodeSingularDoubleField(value: inout Double?) { value = record(1 as Double) }
    mutating func decodeRepeatedDoubleField(value: inout [Double]) { value = record(list: 1) }
    mutating func decodeSingularInt32Field(value: inout Int32) { value = record(1) }
    mutating func decodeSingularInt32Field(value: inout Int32?) { value = record(1 as Int32) }
    mutating func decodeRepeatedInt32Field(value: inout [Int32]) { value = record(list: 1) }
    mutating func decodeSingularInt64Field(value: inout Int64) { value = record(1) }
    mutating func decodeSingularInt64Field(value: inout Int64?) { value = record(1 as Int64) }
    mutating func decodeRepeatedInt64Field(value: inout [Int64]) { value = record(list: 1) }
    mutating func decodeSingularUInt32Field(value: inout UInt32) { value = record(1) }
    mutating func decodeSingularUInt32Field(value: inout UInt32?) { value = record(1 as UInt32) }
    mutating func decodeRepeatedUInt32Field(value: inout [UInt32]) { value = record(list: 1) }
    mutating func decodeSingularUInt64Field(value: inout UInt64) { value = record(1) }
    mutating func decodeSingularUInt64Field(value: inout UInt64?) { value = record(1 as UInt64) }
    mutating func decodeRepeatedUInt64Field(value: inout [UInt64]) { value = record(list: 1) }
    mutating func decodeSingularSInt32Field(value: inout Int32) { value = record(1) }
    mutating func decodeSingularSInt32Field(value: inout Int32?) { value = record(1 as Int32) }
    mutating func decodeRepeatedSInt32Field(value: inout [Int32]) { value = record(list: 1) }
    mutating func decodeSingularSInt64Field(value: inout Int64) { value = record(1) }
    mutating func decodeSingularSInt64Field(value: inout Int64?) { value = record(1 as Int64) }
    mutating func decodeRepeatedSInt64Field(value: inout [Int64]) { value = record(list: 1) }
    mutating func decodeSingularFixed32Field(value: inout UInt32) { value = record(1) }
    mutating func decodeSingularFixed32Field(value: inout UInt32?) { value = record(1 as UInt32) }
    mutating func decodeRepeatedFixed32Field(value: inout [UInt32]) { value = record(list: 1) }
    mutating func decodeSingularFixed64Field(value: inout UInt64) { value = record(1) }
    mutating func decodeSingularFixed64Field(value: inout UInt64?) { value = record(1 as UInt64) }
    mutating func decodeRepeatedFixed64Field(value: inout [UInt64]) { value = record(list: 1) }
    mutating func decodeSingularSFixed32Field(value: inout Int32) { value = record(1) }
    mutating func decodeSingularSFixed32Field(value: inout Int32?) { value = record(1 as Int32) }
    mutating func decodeRepeatedSFixed32Field(value: inout [Int32]) { value = record(list: 1) }
    mutating func decodeSingularSFixed64Field(value: inout Int64) { value = record(1) }
    mutating func decodeSingularSFixed64Field(value: inout Int64?) { value = record(1 as Int64) }
    mutating func decodeRepeatedSFixed64Field(value: inout [Int64]) { value = record(list: 1) }
    mutating func decodeSingularBoolField(value: inout Bool) { value = record(true) }
    mutating func decodeSingularBoolField(value: inout Bool?) { value = record(true as Bool) }
    mutating func decodeRepeatedBoolField(value: inout [Bool]) { value = record(list: true) }
    mutating func decodeSingularStringField(value: inout String) { value = record("a") }
    mutating func decodeSingularStringField(value: inout String?) { value = record("a" as String) }
    mutating func decodeRepeatedStringField(value: inout [String]) { value = record(list: "a") }
    mutating func decodeSingularBytesField(value: inout Data) { value = record(Data([0])) }
    mutating func decodeSingularBytesField(value: inout Data?) { value = record(Data([0]) as Data) }
    mutating func decodeRepeatedBytesField(value: inout [Data]) { value = record(list: Data([0])) }

    mutating func decodeSingularEnumField<E: Enum>(value: inout E) where E.RawValue == Int { value = someCase() }
    mutating func decodeSingularEnumField<E: Enum>(value: inout E?) where E.RawValue == Int { value = someCase() as E }
    mutating func decodeRepeatedEnumField<E: Enum>(value: inout [E]) where E.RawValue == Int {
        value = record(list: someCase())
    }
    mutating func decodeSingularMessageField<M: Message>(value: inout M?) { value = record(M()) as M }
    mutating func decodeRepeatedMessageField<M: Message>(value: inout [M]) { value = record(list: M()) }

    mutating func decodeMapField<Key, Value: MapValueType>(
        fieldType: _ProtobufMap<Key, Value>.Type,
        value: inout _ProtobufMap<Key, Value>.BaseType
    ) { value = record(key: Key.proto3DefaultValue, Value.proto3DefaultValue) }

    mutating func decodeMapField<Key, Value>(
        fieldType: _ProtobufEnumMap<Key, Value>.Type,
        value: inout _ProtobufEnumMap<Key, Value>.BaseType
    ) where Value.RawValue == Int { value = record(key: Key.proto3DefaultValue, Value(rawValue: 1)) }

    mutating func decodeMapField<Key, Value>(
        fieldType: _ProtobufMessageMap<Key, Value>.Type,
        value: inout _ProtobufMessageMap<Key, Value>.BaseType
    ) { value = record(key: Key.proto3DefaultValue, Value()) }

    // proto3 has neither groups nor extensions.
    func decodeSingularGroupField<G: Message>(value: inout G?) {}
    func decodeRepeatedGroupField<G: Message>(value: inout [G]) {}
    func decodeExtensionField(values: inout ExtensionFieldValueSet, messageType: any Message.Type, fieldNumber: Int) {}
}
