import AgentMessages
import ClusterState
import ControlMessages
import JobModel
import Methods
import SwiftProtobuf
import TLS

/// The holders of tokens, sessions, logins and invitations, by the hashes of their keys.
///
/// A full replica has all of them. A worker has those that were recently used on it.
struct KeyHolders: Equatable {
    struct Holder: Equatable {
        var identity: PeerIdentity
        var expires: Timestamp
    }

    /// The most keys that a worker keeps, and asks about at once.
    static let lookupLimit = 2000

    var byHash: [String: Holder] = [:]

    /// The reply to a worker.
    func reply(for hashes: [String], invitations: InvitationTable, at time: Timestamp) -> WireKeyLookupReply {
        var reply = WireKeyLookupReply()
        for hash in hashes.prefix(Self.lookupLimit) {
            var holder = byHash[hash]
            if holder?.identity.right == nil, let invitation = invitations[InvitationID(keyHash: hash)] {
                // A login link must not pose as the invitation with the same ID. The holder of an expired invitation
                // may connect, in order to learn why it is refused.
                guard invitation.keyHash == hash else { continue }
                let invitee = PeerIdentity.invitee(cluster: invitation.cluster, invitation: invitation.id)
                holder = Holder(identity: invitee, expires: time + UserKey.linkLifetime)
            }
            guard let holder else { continue }
            var key = WireKeyLookupReply.Key()
            key.hash = hash
            key.identity = holder.identity.uri
            key.organizationalUnit = holder.identity.organizationalUnit
            key.expiresUnixNanoseconds = holder.expires.rawValue
            reply.keys.append(key)
        }
        return reply
    }

    /// Replaces what is known about some keys by a full replica's reply.
    mutating func update(_ hashes: [String], from reply: WireKeyLookupReply) {
        for hash in hashes { byHash[hash] = nil }
        for key in reply.keys {
            guard let identity = try? PeerIdentity(uri: key.identity, organizationalUnit: key.organizationalUnit) else {
                continue
            }
            byHash[key.hash] = Holder(identity: identity, expires: Timestamp(rawValue: key.expiresUnixNanoseconds))
        }
    }
}

extension KeyHolders {
    /// The valid keys of the state.
    init(_ users: UserTable, jobTokens: [UserKey], in cluster: ClusterID, at time: Timestamp) {
        // If two keys have the same hash, the later one in this list wins, so a job's token cannot displace an existing
        // key.
        for (key, permissions) in users.credentials(at: time, jobTokens: jobTokens.sorted { $0.created > $1.created }) {
            guard let right = AccessRole(permissions) else { continue }
            let identity: PeerIdentity =
                key.kind == .link
                ? .invitee(cluster: cluster, invitation: InvitationID(keyHash: key.hash))
                : .user(cluster: cluster, user: key.user, right: right)
            byHash[key.hash] = Holder(identity: identity, expires: key.expires)
        }
    }
}

extension Method<WireKeyLookupRequest, WireKeyLookupReply> {
    /// Asks a full replica who holds some keys.
    static let keyLookup = Self(
        .keyLookup,
        routing: .local,
        permission: .node,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(2) }
    )
}
