import ClusterState
import Copies
package import JobModel
import LinuxSystem
package import Replication
import ServiceLifecycle
package import SubsystemCore

/// Reports the volumes whose folders this node has had but no longer has, as after its disk was replaced.
actor MissingVolumeCheck: Service {
    private let node: NodeID
    private let replica: Replica
    private var nextCheck = ContinuousClock.now
    private var checkedStorages: [VolumeStorage] = []

    init(node: NodeID, replica: Replica) {
        self.node = node
        self.replica = replica
    }

    nonisolated func run() async throws {
        await repeatUntilShutdown(every: .seconds(2), unless: replica.idleBackoff) {
            try? await self.checkIfDue()
            return .cluster
        }
    }

    private func checkIfDue() async throws {
        let state = await replica.state
        let storages = state.volumes.storages
        guard nextCheck <= .now || storages != checkedStorages, state.hasNewestFormat,
            await replica.isCurrent(on: node)
        else { return }
        checkedStorages = storages
        nextCheck = .now + .seconds(15)
        var isAnyMissing = false
        let hasStorage = storages.contains { state.node(node)?.hasStorage(of: $0.nodes) == true }
        for volume in hasStorage ? try await replica.answer(MeasuredVolumesQuery(), for: node, retries: false) : [] {
            guard let folder = state.folder(of: volume), var measurement = volume.measurement else { continue }
            let isMissing: Bool
            switch try await PathProbe.shared.state(of: folder.path) {
            case .present: isMissing = false
            case .missing: isMissing = true
            case .unresponsive, .automountFailed, .onMachineDisk: continue
            }
            isAnyMissing = isAnyMissing || isMissing
            guard isMissing != measurement.isMissing else { continue }
            measurement.node = node
            measurement.isMissing = isMissing
            let report = VolumeCommand.volumeMeasured(id: volume.id, number: volume.number, measurement: measurement)
            _ = try await replica.propose(Command.volume(report))
        }
        if !isAnyMissing { nextCheck = .now + .seconds(600) }
    }
}

/// The volumes on the asking node's storages that it has measured last, that are missing, or that have moved to it.
///
/// Other volumes are left out, so that one node without a shared mount cannot mark them all as lost.
struct MeasuredVolumesQuery: StateQuery {
    static let name = "measuredVolumes"

    func answer(in state: ClusterState, for node: NodeID) -> [Volume] {
        let storages = state.volumes.storages.filter { state.node(node)?.hasStorage(of: $0.nodes) == true }
        return state.volumes.all.filter { volume in
            guard volume.state != .removing, let measurement = volume.measurement,
                let storage = storages.first(where: { $0.name == volume.storage })
            else { return false }
            let isRepointed = !storage.nodes.nodes.isEmpty && !storage.nodes.nodes.contains(measurement.node)
            return measurement.node == node || measurement.isMissing || isRepointed
        }
    }
}

extension Subsystem {
    /// Notices volumes whose folders are gone.
    package static func missingVolumes(of node: NodeID, replica: Replica) -> Subsystem {
        Subsystem("missing", services: [MissingVolumeCheck(node: node, replica: replica)])
    }
}
