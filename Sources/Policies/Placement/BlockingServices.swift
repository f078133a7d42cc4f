import ClusterState
import JobModel

/// The services that keep a job from starting even after all other jobs have ended.
package struct BlockingServices: Sendable {
    private static let listedNameLimit = 5

    /// The names of the first few blocking services, omitting those that the job's readers are not allowed to see.
    let names: [String]
    let count: Int
    private let hiddenCount: Int

    /// Fails if no instance blocks the job.
    init?(_ instances: [JobID], blocking job: JobRecord, in state: ClusterState) {
        let services = Set(instances.compactMap { state.job($0)?.parent }).compactMap(state.job)
        guard !services.isEmpty else { return nil }
        let visible = services.filter { state.mayDisclose($0, to: job) }.map(\.specification.name)
        names = Array(visible.sorted().prefix(Self.listedNameLimit))
        count = services.count
        hiddenCount = services.count - visible.count
    }

    var explanation: String {
        var parts = names.map { "'\($0)'" }
        let unnamed = count - hiddenCount - names.count
        if unnamed > 0 { parts.append("\(unnamed) more") }
        if hiddenCount > 0 { parts.append("\(hiddenCount) of other users") }
        return "Services hold capacity that it needs: \(parts.joined(separator: ", ")). "
            + "It can start when they stop or move, or when capacity is added."
    }
}
