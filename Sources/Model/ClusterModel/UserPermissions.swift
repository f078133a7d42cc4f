/// The permissions that a user's credential grants.
///
/// Each role is a set of permissions. Roles are not a hierarchy: `read` can see work that `submit` cannot.
package struct UserPermissions: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// See the cluster, and the work that the `privacy` setting lets this user see.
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
