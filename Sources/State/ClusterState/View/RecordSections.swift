import JobModel

extension ViewSections {
    /// The records of jobs and nodes, and the sections from which the references of a worker's view start.
    static let records: [any ViewSection.Type] = [
        JobSection.self, NodeSection.self, WorkerSection.self, WorkSection.self,
    ]
}

/// The record of a job.
struct JobSection: ViewSection {
    static let name = "job"
    let record: JobRecord

    init?(scope: String, in state: ClusterState) {
        guard let job = state.job(JobID(rawValue: scope)) else { return nil }
        record = job.inViews
    }

    /// Each record refers only to its parent, so that an archived one takes its ancestors out of the view too.
    static func references(of scope: String, in state: ClusterState) -> [ViewKey] {
        state.job(JobID(rawValue: scope))?.parent.map { [ViewKey.job($0)] } ?? []
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .only(delta.jobs.map(\.rawValue)) }
}

/// The record of a node.
struct NodeSection: ViewSection {
    static let name = "node"
    let record: NodeRecord

    init?(scope: String, in state: ClusterState) {
        guard let node = state.node(NodeID(rawValue: scope)) else { return nil }
        record = node
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .only(delta.nodes.map(\.rawValue)) }
}

/// Refers to everything that a worker needs regardless of its jobs, and has no value itself.
struct WorkerSection: ViewSection {
    static let name = "worker"

    init?(scope: String, in state: ClusterState) { return nil }

    static func references(of scope: String, in state: ClusterState) -> [ViewKey] {
        guard let node = state.node(NodeID(rawValue: scope)) else { return [] }
        var keys = [ViewKey.node(node.node)]
        for section in ViewSections.selectable { keys += section.scopes(for: node).map { section.key($0) } }
        return keys
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .only(delta.nodes.map(\.rawValue)) }
}

/// Marks a job as a worker's own, and refers to everything that the worker needs for it.
struct WorkSection: ViewSection {
    static let name = "work"

    init?(scope: String, in state: ClusterState) {
        guard state.job(JobID(rawValue: scope)) != nil else { return nil }
    }

    static func references(of scope: String, in state: ClusterState) -> [ViewKey] {
        guard let job = state.job(JobID(rawValue: scope)) else { return [] }
        var keys = [ViewKey.job(job.id)] + job.viewReferences
        for section in ViewSections.selectable { keys += section.scopes(for: job).map { section.key($0) } }
        return keys
    }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .only(delta.jobs.map(\.rawValue)) }
}
