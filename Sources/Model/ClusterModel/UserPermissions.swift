/// The permissions that a user's credential grants.
///
/// Each role is a set of permissions. Roles are not a hierarchy: `read` sees all users' jobs, but `submit` may not.
package struct UserPermissions: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// View the cluster, and the workloads that the `privacy` setting lets this user see.
    package static let view = Self(rawValue: 1)
    /// View the workloads of all users.
    package static let viewAll = Self(rawValue: 2)
    /// Submit workloads, and control the user's own workloads.
    package static let run = Self(rawValue: 4)
    /// Configure the cluster, and control all users' workloads.
    package static let administer = Self(rawValue: 8)
    /// Call the functions that are offered to the user, and get the results; alone it is the role `call`.
    package static let call = Self(rawValue: 16)

    /// The role `read`.
    package static let read: Self = [.view, .viewAll]
    /// The role `submit`.
    package static let submit: Self = [.view, .run, .call]
    /// The role `admin`.
    package static let admin: Self = [.view, .viewAll, .run, .call, .administer]

    /// Whether these permissions allow every request that `role` may make.
    ///
    /// `viewAll` is ignored, because it only affects how much a reply shows.
    package func allowRequests(of role: Self) -> Bool { isSuperset(of: role.subtracting(.viewAll)) }
}
