import ClusterModel
import Testing

@testable import TLS

/// The key of an invitation or token opens a connection, as its holder and as nobody else.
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

    @Test func `A link is refused while an invitation has its ID`() throws {
        register { $0.keys[key.hash] = holder.identity }
        list.bind(invitations: [])
        #expect(try admitted(holder) == holder.identity)
        list.bind(invitations: [key.hash.prefix(12) + String(repeating: "0", count: 52)])
        #expect(try admitted(holder) == nil)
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

    private func user(_ name: String, _ right: AccessRole) -> PeerIdentity {
        .user(cluster: cluster.authority.cluster, user: UserID(rawValue: name), right: right)
    }

    private func register(_ change: (inout RegisteredUsers) -> Void) {
        var users = RegisteredUsers()
        change(&users)
        list.bind(users: users)
    }

    @Test func `A registered key has the cluster's role, and only under its user's name`() throws {
        register { $0.keys[key.hash] = user("bo", .read) }
        let claim = try key.bundle(as: user("bo", .admin))
        #expect(try admitted(claim) == user("bo", .read))
        #expect(try admitted(key.bundle(as: user("eve", .read))) == nil)
        #expect(try admitted(TokenKey.random().bundle(as: user("bo", .read))) == nil)
        let signature = try TLSContext(.client, claim).sign([1])
        let leader = try TLSContext(.server, cluster.node, revocations: list)
        #expect(try leader.signer(of: [1], signature) == user("bo", .read))

        let connected = try list.summary(of: claim.certificate, issuer: nil, anchor: nil)
        #expect(!list.revokes(connected))
        register { _ in }
        #expect(try admitted(claim) == nil && list.revokes(connected))
        #expect(throws: TLSError.self) { try leader.signer(of: [1], signature) }
        #expect(throws: TLSError.self) { try list.summary(of: claim.certificate, issuer: nil, anchor: nil) }
    }

    @Test func `The holder of an unknown key is told to log in again`() throws {
        let client = try TLSContext(.client, key.bundle(as: user("bo", .read)), trusting: cluster.node.authorities)
        let pair = try connect(client, TLSContext(.server, cluster.node, revocations: list))
        #expect((pair.client.witness.errors.first as? TLSError)?.reason?.code == .keyUnknown)
    }

    @Test func `A key is good after an earlier revocation of its user`() throws {
        list.replace(with: [.identity(user("bo", .read).uri, issuedUntil: thisSecond)])
        register { $0.keys[key.hash] = user("bo", .read) }
        #expect(try admitted(key.bundle(as: user("bo", .read))) == user("bo", .read))
    }

    @Test func `The certificate of a disabled user is refused`() throws {
        register { $0.disabled = [UserID(rawValue: cluster.user.identity.commonName)] }
        #expect(try admitted(cluster.user) == nil)
    }

    @Test func `A visitor is admitted only while there is a provider, and only as a visitor`() throws {
        let stranger = try TokenKey.random()
        let visitor = try stranger.bundle(as: .invitee(cluster: cluster.authority.cluster, invitation: .login))
        #expect(try admitted(visitor) == nil)
        register { $0.allowsAnonymous = true }
        #expect(try admitted(visitor)?.isAnonymous == true)
        #expect(try admitted(stranger.bundle(as: user("login", .read))) == nil)
    }

    @Test func `Only a root CA vouches for an invited user`() throws {
        let intermediate = try cluster.authority.issueIntermediate(now: thisSecond)
        #expect(cluster.authority.canIssue(for: cluster.user.identity, under: list, now: thisSecond))
        #expect(!intermediate.canIssue(for: cluster.user.identity, under: list, now: thisSecond))
        #expect(intermediate.canIssue(for: cluster.node.identity, under: list, now: thisSecond))
        list.replace(with: [.serial(intermediate.certificate.serial)])
        #expect(!intermediate.canIssue(for: cluster.node.identity, under: list, now: thisSecond))
    }
}
