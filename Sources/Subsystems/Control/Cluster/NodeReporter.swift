import AgentMessages
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Replication
import ServiceLifecycle
import SubsystemCore
import SwiftProtobuf

/// Collects a worker's problems, and in a large cluster each node's usage, for the next lease request to carry.
///
/// It runs apart from the lease requests, so that a slow check never delays one.
struct NodeReporter: Service {
    private static let period = Duration.seconds(5)
    /// The space for problems in a report; the rest is for the usage.
    private static let problemByteLimit = NodeReports.byteLimit / 4

    let problems: AgentProblems
    let reports: NodeReports
    let describeNode: @Sendable () async -> WireNode

    func run() async throws {
        await repeatUntilShutdown(every: Self.period) { await collect() }
    }

    private func collect() async {
        let node = problems.node.node
        let isLargeCluster = problems.controller.scale.usesNodeReports
        let isView = await problems.replica.isView
        guard isLargeCluster || isView && node.owner == nil else { return }
        var report = WireNodeReport()
        if isLargeCluster { report.usage.takeMeasurements(from: await describeNode()) }
        // `godwit status` calls the full replicas.
        if isView { report.problems = Self.truncated(await problems.all()) }
        if let last = reports[node], last.problems == report.problems {
            report.problemsRevision = last.problemsRevision
        } else {
            report.problemsRevision = .random(in: 1 ... .max)
        }
        let atRisk = await problems.jobsAtRisk()
        let state = await problems.replica.state
        report.jobsAtRisk = UInt32(atRisk.count { state.job($0)?.state.mayHaveContainer == true })
        reports.record(report, of: node)
    }

    /// The problems that fit into a report, critical ones first, and the number of the others.
    static func truncated(_ problems: [Problem]) -> [WireProblem] {
        var kept: [WireProblem] = []
        var space = problemByteLimit
        for problem in problems.worstFirst {
            let wire = problem.wire
            guard let bytes: [UInt8] = try? wire.serializedBytes(), bytes.count <= space else { continue }
            space -= bytes.count
            kept.append(wire)
        }
        guard kept.count < problems.count else { return kept }
        return kept + [Problem(Reason(.moreProblems, numbers: ["problems": Double(problems.count - kept.count)])).wire]
    }
}

extension WireNode {
    /// Copies the values that only the node's own agent knows.
    mutating func takeMeasurements(from report: WireNode) {
        usedVcpus = report.usedVcpus
        allocatedVcpus = report.allocatedVcpus
        memoryBytes = report.memoryBytes
        memoryUsedBytes = report.memoryUsedBytes
        gpus = report.gpus
        uptimeSeconds = report.uptimeSeconds
        kernel = report.kernel
    }
}
