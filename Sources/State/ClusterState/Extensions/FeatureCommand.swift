package import JobModel

/// The commands of a feature, with their rules.
///
/// Like the core's, the rules read no clock and draw no random number, and a released rule never changes its effect.
package protocol FeatureCommand: SubsystemCommand {
    /// Who may propose the command.
    var sender: CommandSender { get }
    /// The job that the command submits, whose datasets the core admits first; nil by default.
    var submission: Submission? { get }
    /// What a user's command counts as in the audit log; nil by default.
    var activity: Activity? { get }
    /// Whether the core audits it as a change of an account, and updates the nodes afterwards; false by default.
    var changesAccount: Bool { get }

    /// Carries out the command; if it throws, the state stays as it was.
    func apply(to change: inout StateChange) throws(Refusal)
}

extension FeatureCommand {
    package var submission: Submission? { nil }
    package var activity: Activity? { nil }
    package var changesAccount: Bool { false }

    static var storedNames: [String] { CodingKeys.allCases.map(\.stringValue) }

    fileprivate func equals(_ other: any FeatureCommand) -> Bool { self == other as? Self }
}

/// Who proposes a command.
package enum CommandSender: Sendable, Equatable {
    /// The handler of a user's request; the command's audit entries then name the request.
    case user
    /// The leader or another voter.
    case leader
    /// Also the node to which this job is assigned, unless a user owns that node.
    case nodeOfJob(JobID)
}

/// A ``FeatureCommand`` of any type.
package struct AnyFeatureCommand: Sendable, Equatable {
    /// The feature's own command.
    package let base: any FeatureCommand

    package static func == (left: Self, right: Self) -> Bool { left.base.equals(right.base) }
}
