import ClusterState
package import JobModel
import LinuxSystem
import Replication
import Synchronization

/// Checks a job's paths before the node accesses them, and remembers each fault until it is resolved.
package final class MountMonitor: Sendable {
    /// The interval at which known faults and the mounts of running jobs are checked again.
    static let period = Duration.seconds(10)

    private let probe: @Sendable (String) async throws -> PathState
    /// The known faults, oldest first.
    private let faults = Mutex<[MountFault]>([])

    /// Creates a monitor that checks each path with `probe`, which must throw only when it is cancelled.
    package init(probe: @escaping @Sendable (String) async throws -> PathState = { _ in .present }) {
        self.probe = probe
    }

    /// The node labels that tell the scheduler not to place jobs here if they need a faulty path.
    package var labels: [Label] { MountKey.labels(for: faults.withLock { $0.map(\.key) }) }

    var hasFaults: Bool { faults.withLock { !$0.isEmpty } }

    /// Whether so many faults are known that a further one should cover all jobs of its user.
    var isHalfFull: Bool { faults.withLock { $0.count >= MountKey.limit / 2 } }

    /// One problem for each faulty mount, storage or path.
    package func problems(on node: NodeID) -> [Problem] {
        var seen: Set<Problem> = []
        return faults.withLock { $0 }.map { $0.problem(on: node) }.filter { seen.insert($0).inserted }
    }

    /// Throws a ``MountFault`` if one of the job's paths is unavailable and the node, not the job, is at fault.
    func check(_ job: JobRecord, on node: NodeID, _ state: ClusterState, replica: Replica) async throws {
        let paths = state.requiredPaths(of: job, on: node)
        var isDiskTemporary = state.node(node)?.machineRank != nil && paths.contains(where: \.isWritten)
        // Only the leader has the machine's class, and only a leader with this feature knows the query.
        if isDiskTemporary {
            isDiskTemporary = state.hasNewestFormat ? try await replica.answer(MachineDiskQuery(), for: node) : false
        }
        for requiredPath in paths {
            let pathState = try await self.state(of: requiredPath, isDiskTemporary: isDiskTemporary)
            let fault = MountFault(need: requiredPath, state: pathState, job: job.arrayID ?? job.id)
            guard await state.isNodeFault(node, for: fault, asking: replica) else {
                // No other node could run the job, so it fails.
                if pathState == .onMachineDisk { throw Refusal(.conflict, fault.description) }
                continue
            }
            recordFault(fault)
            throw fault
        }
    }

    private func state(of need: RequiredPath, isDiskTemporary: Bool) async throws -> PathState {
        let state = try await probe(need.path)
        guard isDiskTemporary, need.isWritten, state == .present || state == .missing && need.absence == .harmless
        else { return state }
        return await onThread { FileSystem.networkType(at: need.path) } == nil ? .onMachineDisk : state
    }

    /// Forgets resolved faults, and checks the mounts of running jobs for hangs.
    func recheck(running jobs: [JobRecord], on node: NodeID, _ state: ClusterState, replica: Replica) async throws {
        for fault in faults.withLock({ $0 }) {
            var current = fault
            current.state = try await self.state(of: fault.need, isDiskTemporary: fault.state == .onMachineDisk)
            let isUnchanged = current.key == fault.key && current.description == fault.description
            if await !state.isNodeFault(node, for: current, asking: replica) || !isUnchanged {
                faults.withLock { $0.removeAll { $0 == fault } }
            }
        }
        var seen: Set<String> = []
        for job in jobs {
            for requiredPath in state.requiredPaths(of: job, on: node) where seen.insert(requiredPath.path).inserted {
                let pathState = try await CurrentJob.$id.withValue(job.id) { [probe] in
                    try await probe(requiredPath.path)
                }
                if case .unresponsive = pathState {
                    recordFault(MountFault(need: requiredPath, state: pathState, job: job.id))
                }
            }
        }
    }

    /// Reports a fault until a later check finds it resolved.
    func recordFault(_ fault: MountFault) {
        faults.withLock { faults in
            faults.removeAll { $0.key == fault.key }
            // Evict a user's missing path first, so that such paths cannot displace a hung or unmounted file system.
            if faults.count >= MountKey.limit { faults.remove(at: faults.firstIndex { $0.code == .mountMissing } ?? 0) }
            faults.append(fault)
        }
    }
}
