package import JobModel

/// A dataset that a node keeps a replica of, or that one of its jobs uses.
struct DatasetSection: ViewSection {
    static let name = "dataset"
    let dataset: Dataset

    init?(scope: String, in state: ClusterState) {
        guard let found = state.datasets[DatasetID(rawValue: scope)] else { return nil }
        dataset = found.withoutReaders
    }

    static func scopes(for job: JobRecord) -> [String] {
        guard !job.state.isFinal else { return [] }
        var names: [DatasetID] = job.datasets?.inputs.map(\.name) ?? []
        if let output = job.specification.outputDataset { names.append(output) }
        return names.map(\.rawValue)
    }

    static func references(of scope: String, in state: ClusterState) -> [ViewKey] {
        state.datasets[DatasetID(rawValue: scope)]?.replicaNodes.map(ViewKey.node) ?? []
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes {
        .only(delta.changedElements(of: \.datasets.all, by: \.name).map(\.name.rawValue))
    }

    static func install(_ values: [Self], in view: inout ClusterState) {
        view.datasets = DatasetTable(values.map(\.dataset))
    }
}

/// Refers to the datasets of which a node keeps or must fetch a replica.
struct DatasetReplicasSection: ViewSection {
    static let name = "datasetReplicas"

    init?(scope: String, in state: ClusterState) { return nil }

    static func scopes(for node: NodeRecord) -> [String] { [node.node.rawValue] }

    static func references(of scope: String, in state: ClusterState) -> [ViewKey] {
        let node = NodeID(rawValue: scope)
        let kept = state.datasets.all.filter { dataset in
            dataset.versions.contains { $0.holders.contains(node) || $0.wantedHolders.contains(node) }
        }
        return kept.map { DatasetSection.key($0.name.rawValue) }
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes {
        var nodes: Set<NodeID> = []
        for name in delta.changedElements(of: \.datasets.all, by: \.name).map(\.name) {
            let before: Set<NodeID> = delta.old.datasets[name]?.replicaNodes ?? []
            nodes.formUnion(before.symmetricDifference(delta.new.datasets[name]?.replicaNodes ?? []))
        }
        return .only(nodes.map(\.rawValue))
    }
}

/// Tells all workers that something was withdrawn or removed, because the leader does not know what they have cached.
struct DatasetPurgesSection: ViewSection {
    static let name = "datasetPurges"
    let checksum: UInt64

    init(scope: String, in state: ClusterState) {
        var sum: UInt64 = 0
        func add(_ time: Timestamp?) { sum &+= time.map { UInt64(truncatingIfNeeded: $0.rawValue) &+ 1 } ?? 0 }
        for dataset in state.datasets.all {
            add(dataset.removed)
            for version in dataset.versions {
                add(version.isInTrash ? nil : version.removed)
                add(version.withdrawal?.time)
            }
        }
        checksum = sum
    }

    static func scopes(for node: NodeRecord) -> [String] { [""] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.datasets.all)) }
}

/// Some datasets, with the records of the nodes that keep their replicas.
package struct DatasetExcerpt: Sendable, Codable {
    fileprivate let datasets: [Dataset]
    fileprivate let nodes: [NodeRecord]

    /// Copies the named datasets from the whole state.
    package init(_ names: Set<DatasetID>, in state: ClusterState) {
        let found = names.compactMap { state.datasets[$0]?.withoutReaders }
        datasets = found
        nodes = Set(found.flatMap(\.replicaNodes)).sorted().compactMap { state.node($0) }
    }
}

extension ClusterState {
    /// In a worker's view, a value that changes when any dataset or version is withdrawn or removed.
    package var datasetPurgeChecksum: UInt64? { viewValue(DatasetPurgesSection.self)?.checksum }

    /// A copy of a view that has the excerpt's datasets in place of its own.
    package func replacingDatasets(by excerpt: DatasetExcerpt) -> ClusterState {
        var view = self
        view.datasets = DatasetTable(excerpt.datasets)
        view.nodeTable.replace(excerpt.nodes, removing: [])
        return view
    }
}
