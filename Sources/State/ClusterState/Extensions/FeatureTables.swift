import ClusterModel

/// The tables of all features.
struct FeatureTables: Sendable {
    @Boxed private(set) var features: StateExtension
    /// One for each of the features' types, in their order.
    private(set) var all: [any FeatureTable]

    init(of features: StateExtension = .none) {
        self.features = features
        all = features.tables.map { $0.init() }
    }

    subscript<Table: FeatureTable>(_: Table.Type) -> Table {
        get { all.lazy.compactMap { $0 as? Table }.first ?? Table() }
        set {
            guard let index = all.firstIndex(where: { $0 is Table }) else {
                preconditionFailure("\(Table.self) is missing from the state's extension, and would be lost")
            }
            all[index] = newValue
        }
    }

    private var nonEmpty: [any FeatureTable] { all.filter { !$0.isEmptyTable } }
}

extension FeatureTables: Equatable {
    static func == (left: Self, right: Self) -> Bool { left.nonEmpty.elementsEqual(right.nonEmpty) { $0.equals($1) } }
}

// The tables are stored among the keys of the state.
extension FeatureTables: Codable {
    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: StoredKey.self)
        features = decoder.features
        all = try decoder.features.tables.map { try $0.init(at: $0.storedPath[...], in: container) }
    }

    func encode(to encoder: any Encoder) throws {
        for table in nonEmpty {
            let keys = type(of: table).storedPath.map(StoredKey.init(stringValue:))
            var container = encoder.container(keyedBy: StoredKey.self)
            for key in keys.dropLast() { container = container.nestedContainer(keyedBy: StoredKey.self, forKey: key) }
            if let key = keys.last { try container.encode(table, forKey: key) }
        }
    }
}

extension FeatureTable {
    fileprivate var isEmptyTable: Bool { self == Self() }

    fileprivate func equals(_ other: any FeatureTable) -> Bool { self == other as? Self }

    /// Reads the table, which is empty if a key of its path is missing.
    fileprivate init(at path: ArraySlice<String>, in container: KeyedDecodingContainer<StoredKey>) throws {
        guard let key = path.first.map(StoredKey.init(stringValue:)), container.contains(key) else {
            self.init()
            return
        }
        self =
            try path.count == 1
            ? container.decode(Self.self, forKey: key)
            : Self(at: path.dropFirst(), in: container.nestedContainer(keyedBy: StoredKey.self, forKey: key))
    }
}
