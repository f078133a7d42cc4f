package import JobModel
import StateCore

/// Changes what administrators allow.
package enum AccessCommand: SubsystemCommand {
    /// Closes gates, or opens them again; `by` is nil when a new cluster begins closed.
    ///
    /// `startsPrivate` enforces `privacy` in a new cluster without raising its version, so that 0.4.0 can still join.
    case setGates([SecuritySetting], closed: Bool, by: UserID?, time: Timestamp, startsPrivate: Bool? = nil)
    /// Allows a path, instead of what was said of it for the same user.
    case allowPath(AllowedPath, by: UserID, time: Timestamp)
    /// Takes back what was said of a path for one user, or for all.
    case withdrawPath(String, user: UserID?, by: UserID, time: Timestamp)
    /// Says which account a user's name stands for; nil for none.
    case setAccount(UnixUser?, user: UserID, by: UserID, time: Timestamp)
    /// Opens an address for forwarding, or closes it again.
    case setAddress(OpenAddress, isOpen: Bool, by: UserID, time: Timestamp)
    /// Says which nodes may vote; empty for any.
    case allowVoters([NodeID], by: UserID, time: Timestamp)
    /// Says where files run that name no image.
    case setScripts(ScriptRules, by: UserID, time: Timestamp)
    /// Allows host names or ports for routes, or withdraws that.
    case setClaim(RouteClaim, isAllowed: Bool, by: UserID, time: Timestamp)
    /// Allows the images of a scope, in place of an earlier rule for it.
    case setImageRule(ImageRule, by: UserID, time: Timestamp)
    case removeImageRule(scope: String, by: UserID, time: Timestamp)
    /// Allows a user to bring nodes, or withdraws that.
    case setOwnerRule(OwnerRule, isAllowed: Bool, by: UserID, time: Timestamp)
    case setRequestRate(perSecond: Int, by: UserID, time: Timestamp)
    /// Sets how long audit entries and usage records are kept.
    case setRecordRetention(Duration, by: UserID, time: Timestamp)
    /// Stores a template, in place of one with its name; existing work spaces do not change.
    case setWorkspaceTemplate(WorkspaceTemplate, by: UserID, time: Timestamp)
    case removeWorkspaceTemplate(name: String, by: UserID, time: Timestamp)

    /// The names in the stored form.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setRecordRetention, setOwnerRule, setWorkspaceTemplate, removeWorkspaceTemplate
        case setGates, allowPath, withdrawPath, setAccount, setAddress, allowVoters, setScripts, setClaim
        case setImageRule, removeImageRule, setRequestRate
    }

    package var requiredVersion: Int {
        switch self {
        case .setGates(let settings, _, _, _, _): settings.map(\.since).max() ?? 8
        case .setClaim, .setImageRule, .removeImageRule, .setRequestRate, .setRecordRetention, .setOwnerRule: 10
        case .setWorkspaceTemplate, .removeWorkspaceTemplate: 10
        case .setScripts(let rules, _, _): rules.restores == nil ? 9 : 11
        default: 8
        }
    }

    package var time: Timestamp? {
        switch self {
        case .setWorkspaceTemplate(_, _, let time), .removeWorkspaceTemplate(_, _, let time): time
        case .setRecordRetention(_, _, let time), .setOwnerRule(_, _, _, let time): time
        case .setGates(_, _, _, let time, _), .allowPath(_, _, let time), .withdrawPath(_, _, _, let time),
            .setAccount(_, _, _, let time), .setAddress(_, _, _, let time), .allowVoters(_, _, let time),
            .setScripts(_, _, let time), .setClaim(_, _, _, let time), .setImageRule(_, _, let time),
            .removeImageRule(_, _, let time), .setRequestRate(_, _, let time):
            time
        }
    }
}
