package import JobModel
import StateCore

/// Allows a user to add their own machines to the cluster, as untrusted "owned nodes".
package struct OwnerRule: Sendable, Codable, Equatable {
    /// The maximum number of owned nodes across all users, which leaves room for the cluster's own nodes.
    package static let totalNodeLimit = 768

    /// The user that the rule applies to; nil for every user without a rule of their own.
    package var user: UserID?
    /// An account whose jobs may also run on the user's nodes.
    ///
    /// The account's members must trust that user, who controls the machines on which their jobs run.
    package var account: AccountID?
    /// The maximum number of nodes per user.
    package var nodeLimit: Int

    package init(user: UserID?, account: AccountID? = nil, nodeLimit: Int = 100) {
        self.user = user
        self.account = account
        self.nodeLimit = nodeLimit
    }
}

extension AccessPolicy {
    /// The rules for owned nodes, sorted by user.
    package var ownerRules: [OwnerRule] { owners }

    /// The rule that applies to a user; nil if the user may not add nodes.
    package func ownerRule(for user: UserID) -> OwnerRule? {
        ownerRules.first { $0.user == user } ?? ownerRules.first { $0.user == nil }
    }

    /// The user and account whose jobs run on a user's nodes; nil if the user may have no nodes.
    package func owner(_ user: UserID) -> NodeOwner? {
        ownerRule(for: user).map { NodeOwner(user: user, account: $0.account) }
    }

    mutating func set(_ rule: OwnerRule, isAllowed: Bool) throws(Refusal) -> String {
        func require(_ holds: Bool, _ message: String) throws(Refusal) {
            guard holds else { throw Refusal(.invalid, message) }
        }
        try require(isDNSLabel(rule.user?.rawValue ?? "all"), "The name of a user has 1 to 63 of a-z, 0-9 and -.")
        try require(
            isSchedulingName(rule.account?.rawValue ?? "all"),
            "The name of an account has \(schedulingNameFormat)."
        )
        let others = ownerRules.filter { $0.user != rule.user }
        let who = rule.user.map { "User \($0)" } ?? "Every user"
        guard isAllowed else {
            guard others.count < ownerRules.count else {
                throw Refusal(.notFound, "There is no such rule; `godwit access show` has the list.")
            }
            owners = others
            return "The rule is removed by which \(rule.user.map { "user \($0)" } ?? "every user") may bring nodes."
        }
        let maximum = OwnerRule.totalNodeLimit
        try require((1...maximum).contains(rule.nodeLimit), "Give --limit 1 to \(maximum).")
        try require(rule.user != nil || rule.account == nil, "Name the user whose nodes take the account's jobs.")
        guard others.count < Self.entryLimit else {
            throw Refusal(.exhausted, "\(Self.entryLimit) users may bring nodes already; use --everyone.")
        }
        owners = (others + [rule]).sorted { $0.user?.rawValue ?? "" < $1.user?.rawValue ?? "" }
        let account = rule.account.map { ", which also take the jobs of account \($0)" } ?? ""
        return "\(who) may bring up to \(rule.nodeLimit) owned nodes\(account)."
    }
}
