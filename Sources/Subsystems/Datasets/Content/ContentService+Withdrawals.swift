import ClusterState
import DatasetFiles
import JobModel
package import Jobs
import Replication
import Synchronization

// Deletes a node's copies of withdrawn data that are outside its dataset store, and reports when none is left.
extension ContentService {
    /// After this time, `godwit status` shows a withdrawal that is unfinished.
    private static let withdrawalPeriod = Duration.seconds(300)

    /// Sets what deletes the copies that jobs have left on this node.
    package func eraseOtherCopies(with erasers: [any CopyEraser]) { otherCopies.withLock { $0 = erasers } }

    /// Returns whether the withdrawals are finished on this node.
    func finish(_ withdrawals: [UnfinishedWithdrawal], isStoreClean: Bool) async throws -> Bool {
        guard !withdrawals.isEmpty else { return true }
        var isErased = true
        for eraser in otherCopies.withLock({ $0 }) {
            let isDone = try await eraser.eraseCopies(of: withdrawals) { try await self.includesWithdrawn($0) }
            isErased = isErased && isDone
        }
        guard isErased, isStoreClean else { return false }
        let report = DatasetCommand.finishWithdrawals(times: withdrawals.map(\.time), node: node)
        return (try? await replica.propose(.dataset(report)))?.acceptance != nil
    }

    private func includesWithdrawn(_ versions: [DatasetReference]) async throws -> Bool {
        let table = try await replica.state(withDatasets: Set(versions.map(\.name)), on: node, retries: false).datasets
        return versions.contains { table[DatasetVersionID($0.name, $0.number ?? 0)]?.withdrawal != nil }
    }

    /// The leader's problem with withdrawals that wait for nodes.
    func withdrawalProblems() async -> [Problem] {
        let state = await replica.state
        let overdue = state.datasets.unfinishedWithdrawals.filter { $0.time + Self.withdrawalPeriod < now() }
        let nodes = Set(overdue.flatMap { state.nodesWithCopies(ofWithdrawalAt: $0.time) }).sorted()
        guard !nodes.isEmpty else { return [] }
        let message =
            "A withdrawal is unfinished: \(shortList(nodes.map(\.rawValue))) may still have copies. Start these nodes, "
            + "or erase their disks and remove them. If they run, look for dataset.purge.failed in their agents' logs."
        return [Problem(Reason(.datasetStorage), message: message)]
    }
}
