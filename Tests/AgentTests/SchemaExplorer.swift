import ClusterState
import JobModel

@testable import Agent

/// Lists every key and enum case that a `Decodable` type reads, as lines such as `state.access.isPrivate?: Bool`.
///
/// It runs the type's own `init(from:)` against a decoder that has every key, makes up the values and notes what was
/// asked for. An enum is decoded once for each case. The lines contain none of our type names, so they change only
/// with the stored form.
final class SchemaExplorer {
    /// What one type reads, by relative path; nil marks an enum case.
    private typealias Fields = [String: (any Decodable.Type)?]

    private static let primitives: [any Decodable & Sendable] = [
        true, "", 1.0, Float(1), 1, Int8(1), Int16(1), Int32(1), Int64(1), UInt(1), UInt8(1), UInt16(1), UInt32(1),
        UInt64(1),
    ]
    /// Each type that parses a string accepts one of these.
    private static let texts = ["", "192.0.2.1", "192.0.2.0/24", "ping"]

    private var fields: [ObjectIdentifier: Fields] = [:]
    private var samples: [ObjectIdentifier: Any] = [:]
    /// Where the keys of each type are listed; later uses refer to that path.
    private var firstPaths: [ObjectIdentifier: String] = [:]

    init() {
        for value in Self.primitives { samples[ObjectIdentifier(type(of: value))] = value }
    }

    /// The lines of a type, whose paths begin with `name`.
    func lines(of root: any Decodable.Type, named name: String) throws -> [String] {
        _ = try sample(of: root)
        var lines: [String] = []
        var queue: [(path: String, type: (any Decodable.Type)?)] = [(name, root)]
        while !queue.isEmpty {
            let (path, type) = queue.removeFirst()
            if let type { _ = try sample(of: type) }
            guard let type, let own = fields[ObjectIdentifier(type)], !own.isEmpty else {
                lines.append(type.map { "\(path): \($0)" } ?? path)
                continue
            }
            if let first = firstPaths[ObjectIdentifier(type)] {
                lines.append("\(path): like \(first)")
                continue
            }
            // Wrappers and collections have no keys of their own, and are spelled out at each use.
            if own.count > 1 { firstPaths[ObjectIdentifier(type)] = path }
            for (key, child) in own.sorted(by: { $0.key < $1.key }) { queue.append((path + key, child)) }
        }
        return lines
    }

    /// Makes up a value, and notes the fields of its type at the first call.
    fileprivate func sample<Value: Decodable>(of type: Value.Type) throws -> Value {
        let id = ObjectIdentifier(type)
        if let known = samples[id], let value = known as? Value { return value }
        guard fields[id] == nil else { throw Unexplorable(type: "\(type)") }
        fields[id] = [:]
        if type is any RawRepresentable.Type, let all = allCases(of: type) {
            for case let value as any RawRepresentable in all { note(" = \(value.rawValue)", nil, in: id) }
            samples[id] = all[0]
        } else if type == Duration.self {
            samples[id] = Duration.zero
        } else {
            try explore(type)
        }
        // Tables index their records, and could trap on made-up ones.
        if let array = type as? any RangeReplaceableCollection.Type { samples[id] = array.init() }
        return try sample(of: type)
    }

    private func explore<Value: Decodable>(_ type: Value.Type) throws {
        let id = ObjectIdentifier(type)
        let attempt = Attempt(explorer: self, owner: id)
        for text in Self.texts where samples[id] == nil && attempt.choices.isEmpty {
            attempt.text = text
            do {
                samples[id] = try Value(from: Probe(attempt: attempt))
            } catch is DecodingError {
                // The type wants another text, or is an enum that has now revealed its cases.
            }
        }
        for name in type == Command.self ? Command.storedNames(with: .all) : attempt.choices {
            attempt.choice = name
            samples[id] = try Value(from: Probe(attempt: attempt))
        }
    }

    fileprivate func note(_ path: String, _ type: (any Decodable.Type)?, in owner: ObjectIdentifier) {
        fields[owner]?.updateValue(type, forKey: path)
    }
}

/// The type contains itself, or accepts none of the made-up values.
private struct Unexplorable: Error {
    let type: String
}

/// The cases of an enum without payloads, such as synthesized coding keys; nil for a larger type.
///
/// Swift stores such a case as its index in one byte, and `nil` as the first index that is unused.
private func allCases<Value>(of _: Value.Type) -> [Value]? {
    guard MemoryLayout<Value?>.size == 1 else { return nil }
    let count = unsafe unsafeBitCast(Value?.none, to: UInt8.self)
    return (0..<count).compactMap { unsafe unsafeBitCast($0, to: Value?.self) }
}

/// What the decoders of one type share.
private final class Attempt {
    let explorer: SchemaExplorer
    let owner: ObjectIdentifier
    var text = ""
    /// The keys that an enum or a dictionary could find, and the one that it finds now.
    var choices: [String] = []
    var choice: String?
    var optionalPaths: Set<String> = []

    init(explorer: SchemaExplorer, owner: ObjectIdentifier) {
        self.explorer = explorer
        self.owner = owner
    }
}

private struct Probe: Decoder, SingleValueDecodingContainer {
    let attempt: Attempt
    var path = ""
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = StateExtension.all.userInfo

    func child(_ step: String) -> Probe { Probe(attempt: attempt, path: path + step) }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedDecodingContainer<Key> {
        if !path.isEmpty { attempt.explorer.note(path, nil, in: attempt.owner) }
        return KeyedDecodingContainer(KeyedProbe(probe: self))
    }

    func unkeyedContainer() -> any UnkeyedDecodingContainer { UnkeyedProbe(probe: self) }
    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool {
        attempt.optionalPaths.insert(path)
        return false
    }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        attempt.explorer.note(attempt.optionalPaths.contains(path) ? path + "?" : path, type, in: attempt.owner)
        if type == String.self, let text = attempt.text as? Value { return text }
        return try attempt.explorer.sample(of: type)
    }
}

private struct KeyedProbe<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let probe: Probe
    let codingPath: [any CodingKey] = []

    var allKeys: [Key] {
        // Dictionaries take "0" both as a string and as a number.
        probe.attempt.choices = allCases(of: Key.self)?.map(\.stringValue) ?? ["0"]
        return probe.attempt.choice.flatMap { Key(stringValue: $0) }.map { [$0] } ?? []
    }

    private func child(_ key: Key) -> Probe { probe.child(key.stringValue == "0" ? ".*" : ".\(key.stringValue)") }

    func contains(_: Key) -> Bool { true }
    func decodeNil(forKey key: Key) -> Bool { child(key).decodeNil() }
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value { try child(key).decode(type) }

    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value? {
        _ = decodeNil(forKey: key)
        guard type == DeliverySettings.self else { return try decode(type, forKey: key) }
        // A specification contains it and it contains a specification, so it is explored when it is listed.
        probe.attempt.explorer.note(child(key).path + "?", type, in: probe.attempt.owner)
        return nil
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer { child(key).unkeyedContainer() }
    func superDecoder(forKey key: Key) -> any Decoder { child(key) }
    func superDecoder() -> any Decoder { probe.child(".super") }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type,
        forKey key: Key
    ) -> KeyedDecodingContainer<Nested> {
        child(key).container(keyedBy: type)
    }
}

/// Has two elements, because ranges and most dictionaries are stored as pairs.
private struct UnkeyedProbe: UnkeyedDecodingContainer {
    let probe: Probe
    let codingPath: [any CodingKey] = []
    let count: Int? = 2
    var currentIndex = 0
    var firstType: Any.Type?
    var isAtEnd: Bool { currentIndex >= 2 }

    private mutating func next(_ type: Any.Type) -> Probe {
        currentIndex += 1
        firstType = firstType ?? type
        return probe.child(firstType == type ? "[]" : "[odd]")
    }

    func decodeNil() -> Bool { false }
    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try next(type).decode(type) }
    mutating func nestedUnkeyedContainer() -> any UnkeyedDecodingContainer { next(Self.self).unkeyedContainer() }
    mutating func superDecoder() -> any Decoder { next(Probe.self) }

    mutating func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        next(type).container(keyedBy: type)
    }
}
