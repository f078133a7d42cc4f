import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import SwiftProtobuf
import TLS

/// The cluster's trusted CAs and revocations as of one log entry.
struct Trust: Equatable {
    /// A CA that is trusted in addition to those in the agents' identity files.
    struct Authority: Equatable {
        var pem: String
        var site: SiteID?
    }

    var authorities: [Authority] = []
    /// The revocations, oldest first.
    var revocations: [TLS::Revocation] = []

    /// The maximum number of revocations in one reply.
    ///
    /// Older revocations arrive later through the Raft log.
    private static let replyLimit = 1000

    /// The fingerprints of all site CAs that have ever been removed.
    var removedAuthorities: Set<String> {
        Set(
            revocations.compactMap { revocation in
                guard case .identity(let name, _) = revocation else { return nil }
                return ClusterState::Revocation.Subject.identity(name).authority
            }
        )
    }
}

extension Trust {
    init(_ state: ClusterState) {
        authorities = state.authorities.map { Authority(pem: $0.pem, site: $0.site) }
        revocations = state.revocations.map { revocation in
            switch revocation.subject {
            case .certificate(let serial, _): .serial(serial)
            case .identity(let identity): .identity(identity, issuedUntil: revocation.time)
            }
        }
    }

    init(_ wire: WireTrustFetchReply) {
        authorities = wire.authorities.prefix(TrustRecords.authorityLimit).map {
            Authority(pem: $0.pem, site: $0.site.isEmpty ? nil : SiteID(rawValue: $0.site))
        }
        revocations = wire.revocations.suffix(Self.replyLimit).map {
            $0.identity.isEmpty
                ? .serial($0.serial) : .identity($0.identity, issuedUntil: Timestamp(rawValue: $0.timeUnixNanoseconds))
        }
    }

    var wire: WireTrustFetchReply {
        var wire = WireTrustFetchReply()
        wire.authorities = authorities.map { authority in
            .with { ($0.pem, $0.site) = (authority.pem, authority.site?.rawValue ?? "") }
        }
        wire.revocations = revocations.suffix(Self.replyLimit).map { revocation in
            switch revocation {
            case .serial(let serial): .with { $0.serial = serial }
            case .identity(let uri, let time): .with { ($0.identity, $0.timeUnixNanoseconds) = (uri, time.rawValue) }
            }
        }
        return wire
    }
}
