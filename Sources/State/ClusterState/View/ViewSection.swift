package import JobModel

/// A kind of content of views, with the rules for who gets it and when it changes.
///
/// A section has one value for each *scope*, such as a volume's key or a node's name. A section that is equal for all
/// nodes has the empty scope. The leader computes and encodes a value once, however many views hold it, and sends it
/// only when it has changed.
protocol ViewSection: Sendable, Codable, Equatable {
    /// The section's name in updates and on disk.
    static var name: String { get }

    /// Computes the value of a scope from the full state; nil if there is nothing to send.
    init?(scope: String, in state: ClusterState)

    /// The scopes that a node needs regardless of its jobs.
    static func scopes(for node: NodeRecord) -> [String]

    /// The scopes that the nodes of a job need.
    static func scopes(for job: JobRecord) -> [String]

    /// The further parts that a view with this scope needs; references must not form a cycle.
    static func references(of scope: String, in state: ClusterState) -> [ViewKey]

    /// The scopes whose values or references may have changed.
    ///
    /// The leader asks after every change of the state, so the answer must be quick if nothing is affected.
    static func changedScopes(in delta: StateDelta) -> ViewScopes

    /// Rebuilds the section's tables in a view from all values that the view holds, which are sorted by scope.
    static func install(_ values: [Self], in view: inout ClusterState)
}

extension ViewSection {
    static func scopes(for node: NodeRecord) -> [String] { [] }
    static func scopes(for job: JobRecord) -> [String] { [] }
    static func references(of scope: String, in state: ClusterState) -> [ViewKey] { [] }
    static func install(_ values: [Self], in view: inout ClusterState) {}

    /// The key of one of the section's values.
    static func key(_ scope: String = "") -> ViewKey { ViewKey(section: name, scope: scope) }

    func isEqual(to other: (any ViewSection)?) -> Bool { self == other as? Self }
}

/// The list of all sections.
enum ViewSections {
    /// The sections that nodes and jobs select, in the order of their installation.
    static let selectable: [any ViewSection.Type] = cluster + access + data
    static let all: [any ViewSection.Type] = selectable + records + owned + [TopicSection.self]
    static let byName: [String: any ViewSection.Type] = all.reduce(into: [:]) { $0[$1.name] = $1 }
}

/// The identity of a part of a view.
package struct ViewKey: Sendable, Codable, Hashable, Comparable {
    let section: String
    let scope: String

    /// The key of a job's record, without the parts that the job refers to.
    package static func job(_ id: JobID) -> ViewKey { JobSection.key(id.rawValue) }

    /// The key of a node's record.
    package static func node(_ node: NodeID) -> ViewKey { NodeSection.key(node.rawValue) }

    package static func < (left: Self, right: Self) -> Bool {
        (left.section, left.scope) < (right.section, right.scope)
    }
}

/// A selection of a section's scopes.
enum ViewScopes: Sendable {
    /// Every scope that some view holds.
    case all
    case only([String])

    /// All scopes if the condition holds, and otherwise none.
    static func when(_ condition: Bool) -> ViewScopes { condition ? .all : .only([]) }
}

/// Two versions of the full state, with the records that differ between them.
struct StateDelta: Sendable {
    let old: ClusterState
    let new: ClusterState
    /// The jobs that were added, changed or removed.
    let jobs: [JobID]
    /// The nodes that were added, changed or removed.
    let nodes: [NodeID]

    init(from old: ClusterState, to new: ClusterState) {
        self.old = old
        self.new = new
        jobs = new.changedJobs(since: old)
        nodes = new.changedNodes(since: old)
    }

    /// Whether a table differs; this is quick for an unchanged one, whose arrays the two states share.
    func differs<Table: Equatable>(_ table: (ClusterState) -> Table) -> Bool { table(old) != table(new) }
}
