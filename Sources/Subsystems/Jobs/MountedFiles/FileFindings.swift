import ClusterState
import JobModel

/// The file changes that cannot be rolled back before a job resumes, and the action that they require.
struct FileFindings {
    typealias Action = JobSpecification.CheckpointRules.ConflictPolicy

    private static let listedPathLimit = 12

    /// The job's own changes that cannot be undone.
    var conflicts: [String] = []
    /// Changes that another program may have made.
    var possibleConflicts: [String] = []
    /// Why a file could not be written.
    var failure: String?

    var isEmpty: Bool { conflicts.isEmpty && possibleConflicts.isEmpty }

    /// The action under the job's `onConflict` rule; nil if there are no findings.
    func action(_ rule: Action?, for origin: Resumption.Origin) -> Action? {
        if isEmpty { return nil }
        let action = rule ?? (conflicts.isEmpty ? .continue : .restart)
        return switch origin {
        case .recovery: action
        // Wait instead of restarting, because a user who asks for a restore does not expect to lose the checkpoints.
        case .newest: action == .restart ? .wait : action
        case .named: .continue
        }
    }

    /// Describes the findings as the end of a sentence.
    ///
    /// Paths come last, because for a job with restricted data the message is truncated at the first path.
    func text(since point: String) -> String {
        let summary =
            conflicts.isEmpty
            ? "files may have changed since \(point), and Godwit cannot tell whether the job alone changed them"
            : "its changes to files since \(point) cannot be undone\(failure.map { " (\($0))" } ?? "")"
        var named: Set<String> = []
        return "\(summary): \(Self.list((conflicts + possibleConflicts).filter { named.insert($0).inserted }))."
    }

    /// Names the first paths, and the folders that hold the rest.
    static func list(_ paths: [String]) -> String {
        let named = paths.prefix(listedPathLimit).joined(separator: ", ")
        let rest = paths.dropFirst(listedPathLimit).map { $0.split(separator: "/").dropLast() }
        guard let first = rest.first else { return named }
        let common = rest.reduce(first) { common, path in common.prefix(zip(common, path).prefix(while: ==).count) }
        return "\(named) and \(rest.count) more in \(common.map { "/" + $0 }.joined())/"
    }
}
