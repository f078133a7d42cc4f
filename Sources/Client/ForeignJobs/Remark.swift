/// A note on a part of another system's file that is not converted exactly.
package struct Remark: Sendable, Hashable {
    /// The line number, from 1; 0 for the whole file.
    package var line: Int
    /// The key, directive or word as written; empty for the whole file.
    package var subject: String
    /// How the job's behaviour changes; nil if the remark is only informative.
    package var difference: Difference?
    /// What happens instead, without a full stop.
    package var reason: String

    /// A sort key that puts remarks about the whole file last.
    var sortKey: Int { line == 0 ? .max : line }

    /// The severity, subject and reason as one line, which may contain control characters from the file.
    package var text: String {
        let severity = difference.map { "differs (\($0.rawValue))" } ?? "note"
        let shortSubject = subject.count > 100 ? subject.prefix(97) + "..." : subject
        return "\(severity): \(shortSubject.isEmpty ? "" : shortSubject + ": ")\(reason)"
    }
}

extension Remark {
    /// A note about the whole file.
    package init(note: String) { self.init(line: 0, subject: "", difference: nil, reason: note) }
}

/// The ways in which a converted job can behave differently; users accept them by these names.
package enum Difference: String, Sendable, CaseIterable {
    case access, containers, dependency, documents, files, health, index, limits, network, nodes, paths, placement,
        ports
    case privileges, retries, schedule, scheduler, secrets, service, shell, signal, software, start, tasks
    case unknown, variables, volumes
}

/// The remark for a group of unsupported keys or options.
struct UnsupportedKeys: Sendable {
    /// The keys, separated by spaces.
    ///
    /// `parent.key` matches only under that parent.
    let keys: String
    let difference: Difference?
    let reason: String

    init(_ keys: String, _ difference: Difference?, _ reason: String) {
        self.keys = keys
        self.difference = difference
        self.reason = reason
    }
}

/// Remark texts that several formats share.
enum RemarkText {
    static let unknown = "this is not known here, and is left out"
    static let service =
        "the original system restarts it whenever it ends; here it runs once, unless you use 'godwit service apply'"
    static let ports = "no port is mapped or chosen; the program listens in the container's network"
    static let pathNotMounted = "the container does not see this path; convert the file and add a mount"
    static let volumes = "this kind of mount is not converted; what is written there is lost with the container"
    static let containers = "only one container is converted; this one does not run"
    static let privileges = "only capabilities can be changed, not other privileges or devices"
    static let health = "nothing checks the program's health"
    static let network = "the container gets the network and DNS of any other job"
    static let placement = "the job may run on any node; convert the file and add constraints"
    static let limits = "the node's kernel limits and settings apply"
    static let mail = "mail reports only the end of a whole job"
    static let logs = "the agent keeps the output for 'godwit job logs'"
    static let order = "this cluster's queue decides the order of jobs"
    static let foreignName = "it refers to the original cluster, and is left out"
    static let bookkeeping = "it does not affect what runs, and is left out"
    static let start = "the job starts as soon as there is capacity"
}
