package import ClusterModel

extension DatasetTable {
    /// The roots and every version that they are derived from, nearest first.
    package func ancestry(of roots: [DatasetVersionID]) -> [DatasetVersion] { reachable(from: roots) { $0.inputs } }

    /// The roots and every version that is derived from them, nearest first.
    package func descendants(of roots: [DatasetVersionID]) -> [DatasetVersion] {
        var derived: [DatasetVersionID: [DatasetVersionID]] = [:]
        for version in all.lazy.flatMap(\.versions) {
            for input in version.inputs { derived[input, default: []].append(version.id) }
        }
        return reachable(from: roots) { derived[$0.id] ?? [] }
    }

    private func reachable(
        from roots: [DatasetVersionID],
        along edges: (DatasetVersion) -> [DatasetVersionID]
    ) -> [DatasetVersion] {
        var queue = roots[...]
        var seen = Set<DatasetVersionID>()
        var found: [DatasetVersion] = []
        while let id = queue.popFirst() {
            guard seen.insert(id).inserted, let version = self[id] else { continue }
            found.append(version)
            queue += edges(version)
        }
        return found
    }
}
