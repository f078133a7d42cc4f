import ClusterModel
import Testing

@testable import TLS

/// The key of an invitation opens a connection, as its holder and as nobody else.
struct TokenKeyTests {
    private let cluster: Cluster
    private let key: TokenKey
    private let list = RevocationList()
    private let holder: IdentityBundle

    init() throws {
        (cluster, key) = (try Cluster(), try TokenKey.random())
        holder = try key.bundle(in: cluster.authority.cluster)
        list.bind(invitations: [key.hash])
    }

    private func admitted(_ client: IdentityBundle) throws -> PeerIdentity? {
        let client = try TLSContext(
            .client,
            client,
            trusting: client.identity.right == nil ? [] : cluster.node.authorities
        )
        let pair = try connect(client, TLSContext(.server, cluster.node, revocations: list))
        return try pair.server.witness.peers.first?.get()
    }

    @Test func `The secret alone gives the same hash`() throws {
        #expect(try TokenKey(secret: key.secret).hash == key.hash && key.hash.count == 64)
        #expect(try TokenKey.random().hash != key.hash)
    }

    @Test func `An agent admits the holder while it knows the invitation`() throws {
        #expect(try admitted(holder) == holder.identity)
        #expect(holder.identity.right == nil && holder.identity.node == nil)
        list.bind(invitations: [])
        #expect(try admitted(holder) == nil)
    }

    @Test func `Another key cannot use the name of an invitation`() throws {
        #expect(try admitted(TokenKey.random().bundle(as: holder.identity)) == nil)
    }

    @Test func `The holder cannot pose as a user, a node or another invitation`() throws {
        let other = PeerIdentity.invitee(cluster: cluster.authority.cluster, invitation: InvitationID(rawValue: "00ff"))
        for identity in [cluster.user.identity, cluster.node.identity, other] {
            #expect(try admitted(key.bundle(as: identity)) == nil, "\(identity)")
        }
    }

    @Test func `No client takes the holder for an agent`() throws {
        let pair = try connect(TLSContext(.client, cluster.node, revocations: list), TLSContext(.server, holder))
        #expect(pair.client.witness.peers.isEmpty)
        #expect((pair.client.witness.errors.first as? TLSError)?.code == .authorityUnknown)
    }

    @Test func `The leader can check the holder's signature`() throws {
        let signature = try TLSContext(.client, holder).sign([1, 2, 3])
        let leader = try TLSContext(.server, cluster.node, revocations: list)
        #expect(try leader.signer(of: [1, 2, 3], signature) == holder.identity)
        #expect(throws: TLSError.self) { try leader.signer(of: [1, 2, 4], signature) }
        list.bind(invitations: [])
        #expect(throws: TLSError.self) { try leader.signer(of: [1, 2, 3], signature) }
    }

    @Test func `Only a root CA vouches for an invited user`() throws {
        let intermediate = try cluster.authority.delegate(now: thisSecond)
        #expect(cluster.authority.vouches(for: cluster.user.identity, under: list, now: thisSecond))
        #expect(!intermediate.vouches(for: cluster.user.identity, under: list, now: thisSecond))
        #expect(intermediate.vouches(for: cluster.node.identity, under: list, now: thisSecond))
        list.replace(with: [.serial(intermediate.certificate.serial)])
        #expect(!intermediate.vouches(for: cluster.node.identity, under: list, now: thisSecond))
    }
}
