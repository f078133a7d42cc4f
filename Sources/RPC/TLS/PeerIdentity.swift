package import ClusterModel

/// The access level that a user's credential grants.
package enum AccessRole: String, Sendable {
    /// See the cluster and everybody's work: status, lists, explanations, logs.
    case read
    /// Only call functions, and see their catalogue and one's own calls.
    ///
    /// Agents before 0.6.0 refuse a certificate or a forwarded request with this role.
    case call
    /// Submit jobs and act on them.
    case submit
    /// Everything.
    case admin
    /// The permissions common to `read` and `submit`, as held by a submitter's read-only token.
    ///
    /// It cannot be assigned as a role.
    case readOwn = "read-own"

    /// The roles that can be assigned to a user.
    package static let roles: [Self] = [.read, .call, .submit, .admin]

    /// Looks up an assignable role by name.
    package init?(role name: String) {
        guard let role = Self.roles.first(where: { $0.rawValue == name }) else { return nil }
        self = role
    }

    /// The access level with exactly these permissions; nil if there is none.
    package init?(_ permissions: UserPermissions) {
        guard let level = (Self.roles + [.readOwn]).first(where: { $0.permissions == permissions }) else { return nil }
        self = level
    }

    /// The permissions of this access level.
    package var permissions: UserPermissions {
        switch self {
        case .read: .read
        case .call: .call
        case .submit: .submit
        case .admin: .admin
        case .readOwn: .view
        }
    }

    /// The role reported to clients, which see `readOwn` as `read`.
    package var role: Self { self == .readOwn ? .read : self }

    /// Whether it may call a method that requires a role.
    package func satisfies(_ required: Self) -> Bool { permissions.allowRequests(of: required.permissions) }
}

/// A peer's identity, taken from its certificate.
///
/// A certificate has exactly one URI name (SPIFFE-ID, section 2). The role of the node or user is the subject's
/// organizational unit:
///
/// - `spiffe://CLUSTER/site/SITE/node/NODE`, OU `worker` or `gateway`
/// - `spiffe://CLUSTER/site/SITE/node/USER--NAME`, OU `owned`
/// - `spiffe://CLUSTER/user/USER`, OU `admin`, `submit`, `call` or `read`
/// - `spiffe://CLUSTER/site/SITE/node/NODE/newcomer/TOKEN`, OU `newcomer`
/// - `spiffe://CLUSTER/invitation/ID`, OU `invitee`
package enum PeerIdentity: Sendable, Hashable, CustomStringConvertible {
    case node(cluster: ClusterID, site: SiteID, node: NodeID, role: NodeRole)
    /// A node that a user owns, which can access only that user's jobs.
    ///
    /// Its name begins with the owner's name.
    case owned(cluster: ClusterID, site: SiteID, node: NodeID)
    case user(cluster: ClusterID, user: UserID, right: AccessRole)
    /// A newly started autoscaled machine, which may only request its node certificate.
    case newcomer(cluster: ClusterID, site: SiteID, node: NodeID, token: String)
    /// The holder of an invitation, who may only ask for the certificate that it grants.
    case invitee(cluster: ClusterID, invitation: InvitationID)

    /// The organizational unit (role name) of a user-owned node in certificates and invitations.
    package static let ownedUnit = "owned"

    /// The cluster that the certificate belongs to.
    package var cluster: ClusterID {
        switch self {
        case .node(let cluster, _, _, _), .newcomer(let cluster, _, _, _): cluster
        case .user(let cluster, _, _), .invitee(let cluster, _), .owned(let cluster, _, _): cluster
        }
    }

    /// The certificate's URI name.
    package var uri: String {
        switch self {
        case .node(let cluster, let site, let node, _), .owned(let cluster, let site, let node):
            "spiffe://\(cluster)/site/\(site)/node/\(node)"
        case .user(let cluster, let user, _): "spiffe://\(cluster)/user/\(user)"
        case .newcomer(let cluster, let site, let node, let token):
            "spiffe://\(cluster)/site/\(site)/node/\(node)/newcomer/\(token)"
        case .invitee(let cluster, let invitation): "spiffe://\(cluster)/invitation/\(invitation)"
        }
    }

    /// The subject's organizational unit, which holds the role of the node or user.
    package var organizationalUnit: String {
        switch self {
        case .node(_, _, _, let role): role.rawValue
        case .user(_, _, let right): right.rawValue
        case .owned: Self.ownedUnit
        case .newcomer: "newcomer"
        case .invitee: "invitee"
        }
    }

    /// The subject's common name.
    package var commonName: String {
        switch self {
        case .node(_, _, let node, _), .newcomer(_, _, let node, _), .owned(_, _, let node): node.rawValue
        case .user(_, let user, _): user.rawValue
        case .invitee(_, let invitation): invitation.rawValue
        }
    }

    /// The identity as people read it: `node knot of site home (worker)`.
    package var description: String {
        switch self {
        case .node(_, let site, let node, let role): "node \(node) of site \(site) (\(role.rawValue))"
        case .owned(_, let site, let node): "node \(node) of site \(site) (owned)"
        case .user(_, let user, let right): "user \(user) (\(right.role.rawValue))"
        case .newcomer(_, let site, let node, _): "newcomer \(node) of site \(site)"
        case .invitee(_, let invitation): "the holder of invitation \(invitation)"
        }
    }

    /// The identity's role on the control plane.
    ///
    /// A node may read what its state holds anyway; an owned node, newcomer or invitee has no role.
    package var right: AccessRole? {
        switch self {
        case .node: .read
        case .user(_, _, let right): right
        case .owned, .newcomer, .invitee: nil
        }
    }

    /// Whether this is an anonymous client that connects in order to log in.
    package var isAnonymous: Bool { if case .invitee(_, .login) = self { true } else { false } }

    /// The site and name of a node or newcomer; nil for a user or invitee.
    package var siteAndNode: (site: SiteID, node: NodeID)? {
        switch self {
        case .node(_, let site, let node, _), .newcomer(_, let site, let node, _), .owned(_, let site, let node):
            (site, node)
        case .user, .invitee: nil
        }
    }

    /// The node, owned or not; nil for all others.
    package var node: NodeID? {
        switch self {
        case .node(_, _, let node, _), .owned(_, _, let node): node
        case .user, .newcomer, .invitee: nil
        }
    }

    /// The owner of an owned node; nil for any other identity.
    package var owner: UserID? { if case .owned(_, _, let node) = self { node.owner } else { nil } }

    /// Whether this identity may send requests to an agent.
    ///
    /// Access to an owned node is restricted, because its owner can read everything that it receives.
    ///
    /// A calling node always passes this check, because nodes separately verify that each connection reaches the peer
    /// that they meant to call.
    package func mayCall(_ agent: PeerIdentity) -> Bool {
        guard let owner = agent.owner else { return true }
        return switch self {
        case .node, .owned: true
        case .user(_, let user, _): user == owner
        case .newcomer(_, _, let node, _): node.owner == owner
        case .invitee: false
        }
    }

    /// The node that a URI identifies; nil if it is not a node's URI.
    package static func node(inURI uri: String) -> NodeID? {
        // A node's URI has exactly six slashes. Check that before parsing, because this runs for every revocation
        // whenever the list changes, and most revocations are of users.
        guard uri.utf8.count(where: { $0 == UInt8(ascii: "/") }) == 6 else { return nil }
        // Any node role will do, because the URI does not contain the role.
        return (try? PeerIdentity(uri: uri, organizationalUnit: NodeRole.worker.rawValue))?.node
    }

    /// Reads an identity from a certificate's URI name and organizational unit.
    ///
    /// - Throws: `TLSError` with code `identityInvalid`.
    package init(uri: String, organizationalUnit: String) throws {
        guard let parts = URLParts(uri, scheme: "spiffe")?.segments else {
            throw TLSError(.identityInvalid, "its name \(quoted(uri)) does not begin with spiffe://")
        }
        let labels = parts.enumerated().filter { $0.offset != 1 && $0.offset != 3 }.map(\.element)
        guard labels.allSatisfy(isDNSLabel) else {
            throw TLSError(.identityInvalid, "its name \(quoted(uri)) holds a part that is not a lower-case DNS label")
        }
        if parts.count == 5, [parts[1], parts[3], organizationalUnit] == ["site", "node", Self.ownedUnit],
            case let node = NodeID(rawValue: parts[4]), node.owner != nil
        {
            self = .owned(cluster: ClusterID(rawValue: parts[0]), site: SiteID(rawValue: parts[2]), node: node)
        } else if parts.count == 5, parts[1] == "site", parts[3] == "node" {
            guard let role = NodeRole(rawValue: organizationalUnit) else {
                throw TLSError(
                    .identityInvalid,
                    "its organizational unit \(quoted(organizationalUnit)) is not a role (worker or gateway)"
                )
            }
            self = .node(
                cluster: ClusterID(rawValue: parts[0]),
                site: SiteID(rawValue: parts[2]),
                node: NodeID(rawValue: parts[4]),
                role: role
            )
        } else if parts.count == 7,
            [parts[1], parts[3], parts[5], organizationalUnit] == ["site", "node", "newcomer", "newcomer"]
        {
            self = .newcomer(
                cluster: ClusterID(rawValue: parts[0]),
                site: SiteID(rawValue: parts[2]),
                node: NodeID(rawValue: parts[4]),
                token: parts[6]
            )
        } else if parts.count == 3, parts[1] == "invitation", organizationalUnit == "invitee" {
            self = .invitee(cluster: ClusterID(rawValue: parts[0]), invitation: InvitationID(rawValue: parts[2]))
        } else if parts.count == 3, parts[1] == "user" {
            guard let right = AccessRole(rawValue: organizationalUnit) else {
                throw TLSError(
                    .identityInvalid,
                    "its organizational unit \(quoted(organizationalUnit)) is not a user role (admin, submit, call or read)"
                )
            }
            self = .user(cluster: ClusterID(rawValue: parts[0]), user: UserID(rawValue: parts[2]), right: right)
        } else {
            throw TLSError(
                .identityInvalid,
                "its name \(quoted(uri)) is neither spiffe://CLUSTER/site/SITE/node/NODE nor spiffe://CLUSTER/user/USER"
            )
        }
    }
}

/// Quotes, escapes and truncates untrusted text for a message or log line.
package func quoted(_ text: String) -> String {
    let shown = text.unicodeScalars.prefix(200).map { scalar in
        (0x20..<0x7f).contains(scalar.value) && scalar != "\""
            ? String(scalar) : "\\u{\(String(scalar.value, radix: 16))}"
    }
    return "\"\(shown.joined())\(text.unicodeScalars.count > 200 ? "..." : "")\""
}
