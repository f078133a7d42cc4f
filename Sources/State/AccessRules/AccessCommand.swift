package import JobModel
import StateCore

/// Changes the security settings and allowlists.
package enum AccessCommand: SubsystemCommand {
    /// Enforces (`closed`) or relaxes security settings; `by` is nil for the defaults of a new cluster.
    ///
    /// `startsPrivate` enforces `privacy` in a new cluster without raising the state format version, so that nodes of
    /// release 0.4.0 can still join.
    case setGates([SecuritySetting], closed: Bool, by: UserID?, time: Timestamp, startsPrivate: Bool? = nil)
    /// Allows a host path, replacing the entry for the same path and user.
    case allowPath(AllowedPath, by: UserID, time: Timestamp)
    /// Removes the entry of a path for one user, or the entry for all users.
    case withdrawPath(String, user: UserID?, by: UserID, time: Timestamp)
    /// Maps a user to a Unix user; nil removes the mapping.
    case setAccount(UnixUser?, user: UserID, by: UserID, time: Timestamp)
    /// Allows or disallows users' port forwarding to an address.
    case setAddress(AllowedAddress, isOpen: Bool, by: UserID, time: Timestamp)
    /// Limits which nodes may be voters; empty allows all.
    case allowVoters([NodeID], by: UserID, time: Timestamp)
    /// Sets where batch scripts without an image run.
    case setScripts(ScriptRules, by: UserID, time: Timestamp)
    /// Grants or withdraws permission to use host names or ports for service routes.
    case setClaim(RouteClaim, isAllowed: Bool, by: UserID, time: Timestamp)
    /// Allows images from a registry or path, replacing any earlier rule for that scope.
    case setImageRule(ImageRule, by: UserID, time: Timestamp)
    case removeImageRule(scope: String, by: UserID, time: Timestamp)
    /// Names the dataset that images are scanned with, or ends the scans.
    case setAdvisories(DatasetID?, by: UserID, time: Timestamp)
    /// Grants or withdraws a user's permission to add their own nodes to the cluster.
    case setOwnerRule(OwnerRule, isAllowed: Bool, by: UserID, time: Timestamp)
    case setRequestRate(perSecond: Int, by: UserID, time: Timestamp)
    /// Sets how long audit entries and usage records are kept.
    case setRecordRetention(Duration, by: UserID, time: Timestamp)
    /// Stores a workspace template, replacing any of the same name.
    ///
    /// Existing workspaces do not change.
    case setWorkspaceTemplate(WorkspaceTemplate, by: UserID, time: Timestamp)
    case removeWorkspaceTemplate(name: String, by: UserID, time: Timestamp)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setRecordRetention, setOwnerRule, setWorkspaceTemplate, removeWorkspaceTemplate
        case setGates, allowPath, withdrawPath, setAccount, setAddress, allowVoters, setScripts, setClaim
        case setImageRule, removeImageRule, setRequestRate, setAdvisories
    }

    package var requiredVersion: Int {
        switch self {
        case .setGates(let settings, _, _, _, _): settings.map(\.requiredVersion).max() ?? 8
        case .setImageRule(let rule, _, _): rule.isForDatasets ? 11 : 10
        case .setAdvisories: 11
        case .setClaim, .removeImageRule, .setRequestRate, .setRecordRetention, .setOwnerRule: 10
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
            .removeImageRule(_, _, let time), .setRequestRate(_, _, let time), .setAdvisories(_, _, let time):
            time
        }
    }
}
