/// What a user's credential allows.
///
/// Roles are sets of these and have no order: `read` sees work that `submit` does not.
package struct UserPermissions: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// See the cluster, and the work that privacy shows to the user.
    package static let view = Self(rawValue: 1)
    /// See the work of all users.
    package static let viewAll = Self(rawValue: 2)
    /// Submit work, and control the user's own.
    package static let run = Self(rawValue: 4)
    /// Change the cluster, and control all work.
    package static let administer = Self(rawValue: 8)

    /// The role `read`.
    package static let read: Self = [.view, .viewAll]
    /// The role `submit`.
    package static let submit: Self = [.view, .run]
    /// The role `admin`.
    package static let admin: Self = [.view, .viewAll, .run, .administer]

    /// Whether these allow every request that a role may make, though the replies may show less.
    package func allowRequests(of role: Self) -> Bool { isSuperset(of: role.subtracting(.viewAll)) }
}
