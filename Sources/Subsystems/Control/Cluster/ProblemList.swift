import ClusterState
import JobModel
import Methods

/// The problems of several agents, each listed once with the nodes that report it.
struct ProblemList {
    /// What makes two reports the same problem.
    ///
    /// The reason alone does not: a subsystem may describe several problems under one code.
    private struct Identity: Hashable {
        let code: Reason.Code
        let job: JobID?
        let message: String

        init(_ problem: Problem) {
            code = problem.reason.code
            job = problem.reason.job
            message = problem.message
        }
    }

    private static let problemLimit = 50
    /// The most nodes that one problem names as its reporters.
    private static let reporterLimit = 128

    private let own: [Problem]
    private let ownIdentities: Set<Identity>
    private var reported: [Problem] = []
    private var positions: [Identity: Int] = [:]
    private var omittedCount = 0.0

    /// Starts with the problems that this agent has found itself.
    init(own: [Problem]) {
        self.own = own
        ownIdentities = Set(own.map(Identity.init))
    }

    /// The worst problems, followed by a count of the others.
    var problems: [Problem] {
        let sorted = (own + reported).worstFirst
        let omitted = omittedCount + Double(max(0, sorted.count - Self.problemLimit))
        guard omitted > 0 else { return sorted }
        return sorted.prefix(Self.problemLimit) + [Problem(Reason(.moreProblems, numbers: ["problems": omitted]))]
    }

    /// Adds a problem from another agent's answer.
    mutating func add(_ problem: Problem, from node: NodeID) {
        if problem.reason.code == .moreProblems, let count = problem.reason.numbers["problems"], count > 0 {
            omittedCount += min(count, Double(Int32.max))
            return
        }
        let identity = Identity(problem)
        // The leader passes on the problems that workers have reported to it.
        let sources = problem.reportedBy.isEmpty ? [node] : problem.reportedBy
        let isAboutReporter = sources.contains { $0 == problem.reason.node }
        guard isAboutReporter || !ownIdentities.contains(identity) else { return }
        // A job's problem is the same whoever reports it.
        let reporters = problem.reason.job != nil || problem.reason.code == .jobProblem ? [] : sources
        guard let index = positions[identity] else {
            positions[identity] = reported.count
            reported.append(problem)
            reported[reported.count - 1].reportedBy = reporters
            return
        }
        let known = reported[index].reportedBy
        let added = reporters.filter { !known.contains($0) }
        let space = max(0, Self.reporterLimit - known.count)
        reported[index].reportedBy += added.prefix(space)
        omittedCount += Double(max(0, added.count - space))
    }
}

extension [Problem] {
    /// The problems in order of falling severity.
    var worstFirst: [Problem] {
        map { (rank: Health(of: [$0]).nagiosExitCode, problem: $0) }.sorted { $0.rank > $1.rank }.map(\.problem)
    }
}
