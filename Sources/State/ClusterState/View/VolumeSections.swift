package import JobModel

/// The storages of volumes.
struct StoragesSection: ViewSection {
    static let name = "storages"
    let storages: [VolumeStorage]
    /// The names of the storages on which a volume has been created.
    let used: [String]

    init(scope: String, in state: ClusterState) {
        storages = state.volumes.storages
        used = Set(state.volumes.all.lazy.filter { $0.measurement != nil }.map(\.storage)).sorted()
    }

    static func scopes(for node: NodeRecord) -> [String] { [""] }
    static func changedScopes(in delta: StateDelta) -> ViewScopes { .when(delta.differs(\.volumes)) }

    static func install(_ values: [Self], in view: inout ClusterState) {
        view.volumes = VolumeTable(storages: values.flatMap(\.storages), volumes: view.volumes.all)
    }
}

/// The volumes of a user, including those that were transferred away and still lie in that user's folder.
struct VolumesSection: ViewSection {
    static let name = "volumes"
    let volumes: [Volume]

    init(scope: String, in state: ClusterState) {
        volumes = state.volumes.all.filter { $0.id.owner.rawValue == scope || $0.folderName.id.owner.rawValue == scope }
    }

    static func scopes(for job: JobRecord) -> [String] {
        job.state.isFinal || job.specification.volumes.isEmpty ? [] : [job.submitter.rawValue]
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes {
        let changed = delta.changedElements(of: \.volumes.all, by: \.id)
        return .only(Set(changed.map(\.id.owner) + changed.map(\.folderName.id.owner)).map(\.rawValue))
    }

    static func install(_ values: [Self], in view: inout ClusterState) {
        var seen: Set<VolumeID> = []
        let volumes = values.flatMap(\.volumes).filter { seen.insert($0.id).inserted }
        view.volumes = VolumeTable(storages: view.volumes.storages, volumes: volumes)
    }
}

/// The work on storages for which a node was chosen among all nodes that have them.
struct VolumeDutiesSection: ViewSection {
    static let name = "volumeDuties"
    let removed: [Volume]
    let scanned: [VolumeStorage]

    init?(scope: String, in state: ClusterState) {
        let node = NodeID(rawValue: scope)
        removed = state.volumesToDelete(on: node)
        scanned = state.storagesToScan(on: node)
        if removed.isEmpty, scanned.isEmpty { return nil }
    }

    static func scopes(for node: NodeRecord) -> [String] { [node.node.rawValue] }

    static func changedScopes(in delta: StateDelta) -> ViewScopes {
        guard !delta.nodes.isEmpty || delta.differs(\.volumes) else { return .only([]) }
        var nodes: Set<NodeID> = []
        for state in [delta.old, delta.new] {
            nodes.formUnion(state.volumes.storages.flatMap { state.scanners(of: $0) })
            nodes.formUnion(state.volumes.all.compactMap { $0.state == .removing ? state.deleter(of: $0) : nil })
        }
        return .only(nodes.map(\.rawValue))
    }
}

extension ClusterState {
    /// How many nodes scan a shared storage; a single node might not have the storage mounted.
    private static let scannerLimit = 3

    /// The removed volumes whose files a node must delete.
    package func volumesToDelete(on node: NodeID) -> [Volume] {
        if isView { return viewValue(VolumeDutiesSection.self, scope: node.rawValue)?.removed ?? [] }
        guard !storages(on: node).isEmpty else { return [] }
        return volumes.all.filter { $0.state == .removing && deleter(of: $0) == node }
    }

    /// The storages that a node searches for unknown folders.
    package func storagesToScan(on node: NodeID) -> [VolumeStorage] {
        if isView { return viewValue(VolumeDutiesSection.self, scope: node.rawValue)?.scanned ?? [] }
        return storages(on: node).filter { scanners(of: $0).contains(node) }
    }

    /// Whether the folder of any volume has been created on a storage.
    package func hasVolumeFolders(on storage: VolumeStorage) -> Bool {
        viewValue(StoragesSection.self)?.used.contains(storage.name)
            ?? volumes.all.contains { $0.storage == storage.name && $0.measurement != nil }
    }

    private func storages(on name: NodeID) -> [VolumeStorage] {
        volumes.storages.filter { node(name)?.hasStorage(of: $0.nodes) == true }
    }

    fileprivate func scanners(of storage: VolumeStorage) -> [NodeID] {
        var scanners: [NodeID] = []
        for record in nodes where record.state == .active && record.hasStorage(of: storage.nodes) {
            scanners.append(record.node)
            if scanners.count == Self.scannerLimit { break }
        }
        return scanners
    }
}
