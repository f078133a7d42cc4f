package import ClusterState
import ControlMessages
import JobModel
import Replication
import SwiftProtobuf

/// What a worker with a view asks the leader about datasets.
package enum DatasetQueries {
    /// The queries that the leader must answer.
    package static let all: [any StateQuery.Type] = [
        DatasetsQuery.self, DatasetAccessQuery.self, DatasetSourcesQuery.self, RestrictedDataQuery.self,
        VolumeAccessQuery.self,
    ]
}

/// The records of datasets, and of those that their versions were derived from.
struct DatasetsQuery: StateQuery {
    static let name = "datasets"
    let names: Set<DatasetID>

    func answer(in state: ClusterState, for node: NodeID) -> DatasetExcerpt {
        let versions: [DatasetVersion] = names.flatMap { state.datasets[$0]?.versions ?? [] }
        return DatasetExcerpt(names.union(versions.flatMap(\.inputs).map(\.name)), in: state)
    }
}

/// The version that another node asks for; nil if that node may not have it.
struct DatasetAccessQuery: StateQuery {
    static let name = "datasetAccess"
    let version: DatasetVersionID
    let job: JobID
    let readsFiles: Bool
    let caller: NodeID

    func answer(in state: ClusterState, for node: NodeID) -> DatasetVersion? {
        var request = WireDatasetReadRequest(version, for: job)
        if readsFiles { request.files = .init() }
        return try? state.version(for: request, of: caller)
    }
}

/// Some active nodes that keep a version or may have cached it, at the node's site or at other sites.
struct DatasetSourcesQuery: StateQuery {
    static let name = "datasetSources"
    private static let nodeLimit = 32
    let version: DatasetVersionID
    let isSameSite: Bool
    let isHolder: Bool

    func answer(in state: ClusterState, for node: NodeID) -> [NodeID] {
        guard let record = state.datasets[version] else { return [] }
        let site = state.node(node)?.site
        let allowedSites = record.sites
        let candidates: [NodeRecord] =
            isHolder
            ? record.holders.compactMap { state.node($0) } : state.members.filter { !record.holders.contains($0.node) }
        let sources = candidates.filter { other in
            guard other.node != node, other.owner == nil, other.state == .active else { return false }
            return other.isInAllowedSites(allowedSites) && (other.site == site) == isSameSite
        }
        return Array(sources.map(\.node).shuffled().prefix(Self.nodeLimit))
    }
}

/// Whether any dataset is restricted to sites that include one of these.
struct RestrictedDataQuery: StateQuery {
    static let name = "restrictedData"
    let sites: [SiteID]

    func answer(in state: ClusterState, for node: NodeID) -> Bool {
        state.datasets.restrictsData(at: sites)
    }
}

extension Replica {
    /// The state with the current records of these datasets; in a worker's copy, other datasets are missing.
    nonisolated func state(
        withDatasets names: Set<DatasetID>,
        on node: NodeID,
        retries: Bool = true
    ) async throws -> ClusterState {
        let state = await self.state
        guard state.isWorkerView, !names.isEmpty else { return state }
        return state.replacingDatasets(by: try await answer(DatasetsQuery(names: names), for: node, retries: retries))
    }

    /// The state with the record of a dataset; a worker asks the leader only if its view lacks that record.
    nonisolated func state(withDataset name: DatasetID, on node: NodeID) async throws -> ClusterState {
        let state = await self.state
        return state.datasets[name] != nil ? state : try await self.state(withDatasets: [name], on: node)
    }
}
