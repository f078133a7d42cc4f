import JobModel

/// How one kind of value, such as a duration, is read from and written to a job file.
struct ValueFormat<Value>: Sendable {
    /// Parses a node, given its key path for error messages; a nil result leaves the field at its default.
    let read: @Sendable (inout JobSpecificationParser, DocumentNode, String) -> Value?
    let write: @Sendable (Value) -> DocumentNode?
}

extension ValueFormat<String> {
    static func text(_ read: @escaping @Sendable (inout JobSpecificationParser, DocumentNode, String) -> Value?) -> Self
    {
        Self(read: read, write: { .text($0) })
    }
}

extension ValueFormat<Bool> {
    static let flag = Self(read: { $0.reader.flag($1, path: $2) }, write: { .flag($0) })
}

extension ValueFormat<Int> {
    static func integer(_ range: ClosedRange<Int>) -> Self {
        Self(read: { $0.reader.integer($1, path: $2, in: range) }, write: { .plain("\($0)") })
    }
}

extension ValueFormat<Int32> {
    static let signal = Self(read: { $0.signal($1, $2) }, write: { .text(SignalName.text($0)) })
}

extension ValueFormat<Double> {
    static func number(_ range: ClosedRange<Double>) -> Self {
        Self(read: { $0.reader.number($1, path: $2, in: range) }, write: { .plain($0.documentText) })
    }
}

extension ValueFormat<Duration> {
    static func duration(_ range: ClosedRange<Duration>) -> Self {
        Self(read: { $0.reader.duration($1, path: $2, in: range) }, write: { .duration($0) })
    }
}

extension ValueFormat<VCPUCount> {
    static let vcpus = Self(
        read: { $0.reader.vcpus($1, path: $2, in: VCPUCount(0.01)...VCPUCount(4096)) },
        write: { .plain($0.rawValue.documentText) }
    )
}

extension ValueFormat<ByteCount> {
    static let storage = Self(
        read: { $0.reader.bytes($1, path: $2, in: .mebibytes(1)...ByteCount.bytes(1 << 60)) },
        write: { .plain($0.documentText) }
    )
    /// Like `storage`, with advice for a number that lacks its unit.
    static let memory = Self(read: { $0.memory($1, $2) }, write: storage.write)
}

extension ValueFormat<[Label]> {
    static func labels(example: String) -> Self {
        Self(read: { $0.labels($1, $2, example: example) }, write: { .mapping($0.map { ($0.key, .text($0.value)) }) })
    }
}

extension ValueFormat<[String]> {
    static func capabilities(allowsAll: Bool) -> Self {
        Self(read: { $0.capabilities($1, $2, allowsAll: allowsAll) }, write: { .texts($0) })
    }
}

extension ValueFormat where Value: RawRepresentable<String> & CaseIterable & SendableMetatype {
    static var choice: Self { Self(read: { $0.reader.choice($1, path: $2) }, write: { .text($0.rawValue) }) }
}

extension ValueFormat where Value: Identifier {
    static var identifier: Self { Self(read: { $0.identifier($1, $2) }, write: { .text($0.rawValue) }) }
}

extension ValueFormat {
    /// One name or a list of names.
    static func names<Name: Identifier>(example: String) -> Self where Value == [Name] {
        Self(
            read: { $0.names($1, $2, example).map(Name.init(rawValue:)) },
            write: { .oneOrSeveral($0.map(\.rawValue)) }
        )
    }
}
