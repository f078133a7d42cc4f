import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Creates, lists and revokes invitations.
///
/// Administrators manage all invitations, and other users only those for their own nodes.
struct InvitationHandler: Sendable {
    let certifier: Certifier
    private var replica: Replica { certifier.replica }

    func create(_ request: WireInviteRequest, _ call: RPCCall) async throws -> WireInviteReply {
        let id = InvitationID(keyHash: request.keyHash)
        if !request.user.isEmpty || request.role != PeerIdentity.ownedUnit { try call.require(.admin) }
        let callers = CallerCredentials(replica: replica, signer: certifier.signer, tls: certifier.tls)
        // An administrator who authenticates with a certificate need not sign the request. A certificate is recognised
        // by its serial number, which a token lacks.
        let isExempt =
            call.peer.right == .admin && SignedRequest(call.request) == nil && call.request.certificate?.serial != ""
        let credential = certifier.tls == nil || isExempt ? nil : try await callers.grant(of: call, at: certifier.now())
        // A job's token may not invite nodes, because their certificates would outlive the job.
        if credential?.isJobToken == true {
            throw RPCFailure(.forbidden, "a job cannot invite nodes; use your own login")
        }
        let isRoleAssumed: Bool = await assumesRole(in: request, by: call.peer)
        // If this is a repeated request, the invitation already exists, even after a change of leader.
        if await replica.state.invitations[id]?.keyHash != request.keyHash {
            var invitation = try await validatedInvitation(request, by: UserID(rawValue: call.peer.commonName))
            invitation.origins = (credential?.origins ?? []).map(\.name)
            try await certifier.commitIfNew(.invitation(.createInvitation(invitation))) { $0.invitations[id] != nil }
        }
        let state = await replica.state
        guard let invitation = state.invitations[id], invitation.isVisible(to: call.peer) else {
            throw RPCFailure(.unavailable, "the invitation was not stored; try again")
        }
        return .with { reply in
            reply.invitation = wire(invitation, state)
            reply.cluster = invitation.cluster.rawValue
            reply.caFingerprint = invitation.authority
            reply.addresses = state.addresses(for: invitation.grant, home: certifier.nodeInfo.site)
            reply.isNewSite = invitation.grant.site.map { site in !state.nodes.contains { $0.site == site } } ?? false
            if case .user(let name, _) = invitation.grant, !request.isExistingUser {
                reply.warnings = state.shares.accounts.filter { $0.hasMember(name) }.prefix(10).map {
                    "Whoever joins as \(name) is a member of account '\($0.name)', with its grants and shared work."
                }
            }
            if isRoleAssumed {
                reply.warnings.append(
                    "The cluster does not know the role of user \(request.user), so this invitation gives `submit`. "
                        + "For another role, run `godwit invite revoke \(id)`, and invite the user with --role."
                )
            }
            if invitation.origins.isEmpty, credential?.origins.contains(where: \.isToken) == true {
                reply.warnings.append(
                    "Not all nodes are upgraded, so revoking your token will not end this invitation."
                )
            }
        }
    }

    private func requireNew(_ name: UserID, invitedBy user: UserID, in state: ClusterState) throws {
        if name == user || state.knows(user: name, at: certifier.now()) {
            throw RPCFailure(
                .conflict,
                "user \(name) exists or has an open invitation, and whoever joins under that name owns its jobs and "
                    + "secrets; choose another name, or add --existing if it is the same person"
            )
        }
        if state.hasData(for: name) {
            throw RPCFailure(
                .conflict,
                "the name \(name) has volumes, datasets or grants, which `godwit user show \(name)` lists; choose "
                    + "another name, or add --existing if they are meant for this person"
            )
        }
        if let account = state.shares.account(AccountID(rawValue: name.rawValue)),
            account.isGroup == true || !account.members.isEmpty, !account.members.contains(name)
        {
            throw RPCFailure(
                .conflict,
                "'\(name)' is the name of a group's account; choose another name, or first run `godwit account set "
                    + "\(name) --add-member \(name)` if this person belongs to it"
            )
        }
    }

    private func validatedInvitation(_ request: WireInviteRequest, by user: UserID) async throws -> Invitation {
        let grant = try await grant(of: request, by: user)
        let now = certifier.now()
        let lifetime = request.lifetimeSeconds.isFinite ? min(max(request.lifetimeSeconds, 0), 1e9) : 0
        var invitation = Invitation(
            keyHash: request.keyHash,
            cluster: certifier.nodeInfo.cluster,
            authority: "",
            grant: grant,
            useLimit: Int(request.useLimit),
            by: user,
            created: now,
            expires: now + .seconds(lifetime)
        )
        var dryRunState = await replica.state
        if case .user(let name, _) = grant, !request.isExistingUser {
            try requireNew(name, invitedBy: user, in: dryRunState)
        }
        if let refusal = dryRunState.apply(.invitation(.createInvitation(invitation))).refusal { throw refusal }
        if let refusal = dryRunState.refusal(forCreatorOf: invitation) { throw refusal }
        invitation.authority = try await authority(for: invitation)
        return invitation
    }

    /// Whether an existing user gets the default role, which may be higher than the one that they had.
    private func assumesRole(in request: WireInviteRequest, by caller: PeerIdentity) async -> Bool {
        guard request.isExistingUser, request.role.isEmpty, request.user != caller.commonName else { return false }
        return await replica.state.knownRoles(at: certifier.now())[UserID(rawValue: request.user)] == nil
    }

    /// The role that an existing user keeps; only a request for a certificate may assume one, as in 0.5.0.
    private func currentRole(
        of name: UserID,
        invitedBy user: UserID,
        default assumed: UserRole?
    ) async throws -> UserRole {
        // Only administrators invite users.
        if name == user { return .admin }
        let state = await replica.state
        guard let role = state.knownRoles(at: certifier.now())[name] ?? assumed else {
            throw RPCFailure(
                .invalid,
                "the cluster does not know the role of user \(quoted(name.rawValue)); choose one with --role"
            )
        }
        return role
    }

    private func grant(of request: WireInviteRequest, by user: UserID) async throws -> Invitation.Grant {
        if !request.user.isEmpty {
            let name = UserID(rawValue: request.user)
            guard request.role.isEmpty || request.role == "same", request.isExistingUser else {
                return .user(name: name, role: request.role)
            }
            let role = try await currentRole(of: name, invitedBy: user, default: request.role.isEmpty ? .submit : nil)
            return .user(name: name, role: role.rawValue)
        }
        let site = request.site.isEmpty ? certifier.nodeInfo.site : SiteID(rawValue: request.site)
        if request.role == PeerIdentity.ownedUnit { return .ownedNodes(site: site) }
        guard let role = NodeRole(rawValue: request.role) else {
            throw RPCFailure(.invalid, "the role of a node is worker or gateway")
        }
        return .nodes(site: site, role: role)
    }

    /// Finds an issuer that can sign for an invitation, and returns the fingerprint of its root CA.
    private func authority(for invitation: Invitation) async throws -> String {
        // The ID stands in for the name of a node, which is not known yet.
        let name = invitation.id.rawValue
        let isOwned = if case .ownedNodes = invitation.grant { true } else { false }
        let identity = try invitation.grant.identity(named: isOwned ? "owner--\(name)" : name, in: invitation.cluster)
        let probe = WireCertifyRequest.with {
            $0.probeIdentity = identity.uri
            $0.probeUnit = identity.organizationalUnit
        }
        do {
            let root = try await certifier.requestSignature(probe, near: invitation.grant.site).certificates
            return try readAuthorities(pem: [UInt8](root), source: "the issuer's answer")[0].fingerprintDigits
        } catch let failure as RPCFailure {
            let remedy =
                identity.node == nil
                ? "only a root CA signs for users, so use `godwit ca issue --user`, or set an agent's `identity.issuer` "
                    + "to the root CA's folder"
                : "set an agent's `identity.issuer` to a folder from `godwit ca intermediate`, or use `godwit ca issue "
                    + "--node`"
            throw RPCFailure(.conflict, "\(failure.message); \(remedy)")
        }
    }

    func list(_ request: WireInvitationListRequest, _ call: RPCCall) async throws -> WireInvitationListReply {
        let state = await replica.state
        return .with {
            $0.invitations = state.invitations.all.filter { $0.isVisible(to: call.peer) }.map { wire($0, state) }
        }
    }

    func revoke(_ request: WireInvitationRevokeRequest, _ call: RPCCall) async throws -> WireInvitationListReply {
        let id = InvitationID(rawValue: request.id)
        let user = UserID(rawValue: call.peer.commonName)
        if await replica.state.invitations[id]?.isVisible(to: call.peer) == false {
            throw RPCFailure(.notFound, "you have no invitation with this ID; `godwit invite list` shows yours")
        }
        try await certifier.commitIfNew(.invitation(.revokeInvitation(id: id, by: user, time: certifier.now()))) {
            $0.invitations[id]?.isRevoked == true
        }
        let state = await replica.state
        return .with { $0.invitations = state.invitations[id].map { [wire($0, state)] } ?? [] }
    }

    private func wire(_ invitation: Invitation, _ state: ClusterState) -> WireInvitation {
        .with { wire in
            switch invitation.grant {
            case .nodes(let site, let role):
                wire.site = site.rawValue
                wire.role = role.rawValue
            case .ownedNodes(let site):
                wire.site = site.rawValue
                wire.role = PeerIdentity.ownedUnit
            case .user(let name, let role):
                wire.user = name.rawValue
                wire.role = role
            }
            wire.id = invitation.id.rawValue
            wire.createdBy = invitation.by.rawValue
            wire.useLimit = UInt32(invitation.useLimit)
            wire.usedBy = invitation.uses.map(\.name)
            wire.state = state.condition(of: invitation, at: certifier.now()).rawValue
            wire.createdUnixSeconds = invitation.created.seconds
            wire.expiresUnixSeconds = invitation.expires.seconds
        }
    }
}

extension Invitation {
    fileprivate func isVisible(to caller: PeerIdentity) -> Bool {
        guard case .ownedNodes = grant, by.rawValue == caller.commonName else { return caller.right == .admin }
        return true
    }
}

extension UserKey.Origin {
    fileprivate var isToken: Bool { if case .token = self { true } else { false } }
}
