import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import Joining
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// The holder of one credential.
struct Caller {
    /// How a web server gets the credential.
    enum WebAccess {
        case bearer(token: String)
        case cookie(token: String)
        /// The identity file of `godwit web`.
        case ownServer
    }

    /// How the name of a job's token begins.
    static let job = "a job"

    let name: String
    /// What the manual's tables call it: a role, `nodes`, `owned nodes` or `newcomers`.
    let group: String
    let identity: IdentityBundle
    var web: WebAccess?

    /// Waits until the agent knows the credential.
    func connect(to agent: AgentProcess) async throws -> ControlClient {
        try await agent.run.eventually("a connection of \(name)") { try await connectOnce(to: agent) }
    }

    func connectOnce(to agent: AgentProcess) async throws -> ControlClient {
        let credentials = Credentials(identity: identity, agents: [AgentAddress(host: agent.host, port: agent.port)])
        return try await .connect(credentials, software: "integration", group: AgentProcess.group)
    }
}

/// Gets every kind of credential from a cluster of a leader and a worker.
struct CallerIssuer {
    private let cluster: AgentCluster
    private let provider: StaticLoginProvider
    private let administrator: Caller

    private var leader: AgentProcess { cluster.agents[0] }
    private var clusterID: ClusterID { leader.authority.cluster }

    init(_ cluster: AgentCluster) async throws {
        self.cluster = cluster
        provider = try await StaticLoginProvider(cluster.run)
        let identity = try cluster.agents[0].credentials("operator", .admin).identity
        administrator = Caller(name: "the administrator", group: "admin", identity: identity)
        for role in AccessRole.roles {
            _ = try await call(.accessLogin, as: administrator) {
                $0.name = "lab"
                $0.issuer = provider.issuer
                $0.clientID = StaticLoginProvider.client
                $0.map.group = role.rawValue
                $0.map.role = role.rawValue
            }
        }
    }

    /// For each role a certificate, a login, a session, and the tokens that it can create; and the token of a job.
    func users() async throws -> [Caller] {
        var callers = [try await jobToken()]
        for role in AccessRole.roles {
            let holder = try certificate(of: "user-\(role)", role)
            callers += [holder, try await login(role), try await session(of: holder)]
            for lesser in AccessRole.roles where role.satisfies(lesser) {
                callers.append(try await token(lesser, of: holder))
            }
        }
        return callers
    }

    /// The credentials that have no role.
    func others() async throws -> [Caller] {
        _ = try await call(.accessOwner, as: administrator) { $0.rule.user = "bo" }
        let invitation = try TokenKey.random()
        _ = try await call(.invite, as: administrator) {
            $0.keyHash = invitation.hash
            $0.user = "invited"
            $0.role = "admin"
            $0.useLimit = 1
            $0.lifetimeSeconds = 3600
        }
        return try await [
            Caller(name: "a voter", group: "nodes", identity: .load(leader.folder + "/node.pem")),
            Caller(name: "a worker", group: "nodes", identity: .load(cluster.agents[1].folder + "/node.pem")),
            Caller(name: "a gateway", group: "nodes", identity: machine("edge", unit: "gateway")),
            Caller(name: "an owned node", group: "owned nodes", identity: machine("bo--desk", unit: "owned")),
            Caller(name: "a new machine", group: "newcomers", identity: machine("m-1/newcomer/00ff", unit: "newcomer")),
            Caller(name: "an invitation", group: "newcomers", identity: invitation.bundle(in: clusterID)),
            link(of: administrator),
            visitor(.random()),
        ]
    }

    /// Tokens, each with a command of `godwit` that ends it.
    func revocable() async throws -> [(Caller, command: String)] {
        let revoked = try await token(.admin, of: administrator)
        return try await [
            (revoked, "token revoke \(InvitationID(keyHash: revoked.identity.certificate.keyHash))"),
            (token(.submit, of: certificate(of: "disabled", .submit)), "user disable disabled"),
            (token(.submit, of: certificate(of: "revoked", .submit)), "ca revoke user/revoked"),
        ]
    }

    // MARK: Kinds of credential

    private func certificate(of user: String, _ role: AccessRole) throws -> Caller {
        let identity = try leader.credentials(user, role).identity
        return Caller(name: "the certificate of \(user)", group: role.rawValue, identity: identity, web: .ownServer)
    }

    private func token(_ role: AccessRole, of maker: Caller) async throws -> Caller {
        let key = try TokenKey.random()
        let reply = try await call(.tokenCreate, as: maker) {
            $0.keyHash = key.hash
            $0.role = role.rawValue
        }
        return try holder("the \(role) token", of: reply.token.user, key, role.rawValue, Caller.WebAccess.bearer)
    }

    private func link(of maker: Caller) async throws -> Caller {
        let key = try TokenKey.random()
        _ = try await call(.tokenCreate, as: maker) {
            $0.keyHash = key.hash
            $0.isLink = true
        }
        return Caller(
            name: "a one-time link",
            group: "newcomers",
            identity: try key.bundle(in: clusterID),
            web: .bearer(token: AccessToken(key, registered: .with { $0.kind = "link" }).text)
        )
    }

    private func session(of maker: Caller) async throws -> Caller {
        let key = try TokenKey.random()
        let reply = try await call(.sessionOpen, as: link(of: maker)) { $0.keyHash = key.hash }
        return try holder("the session", of: reply.token.user, key, maker.group, Caller.WebAccess.cookie)
    }

    private func visitor(_ key: TokenKey) throws -> Caller {
        let identity = try key.bundle(as: .invitee(cluster: clusterID, invitation: .login))
        return Caller(name: "a person before a login", group: "newcomers", identity: identity)
    }

    private func login(_ role: AccessRole) async throws -> Caller {
        let key = try TokenKey.random()
        let token = try await provider.idToken(of: "person-\(role)", group: role.rawValue, nonce: key.hash)
        let reply = try await call(.login, as: visitor(key)) {
            $0.provider = "lab"
            $0.idToken = token
        }
        return try holder("the login", of: reply.token.user, key, role.rawValue, Caller.WebAccess.cookie)
    }

    /// The job is an administrator's, and its token must still have only the role `submit`.
    private func jobToken() async throws -> Caller {
        let key = try TokenKey.random()
        let root = try await cluster.run.makeRoot()
        _ = try await call(.jobSubmit, as: administrator) {
            $0.document.name = "job.yaml"
            $0.document.workingDirectory = "/"
            $0.document.content = Data(
                "{name: holder, image: {rootfsArchive: \(root)}, command: [/counter, '0', '0']}".utf8
            )
            $0.tokenHash = key.hash
        }
        return try holder(Caller.job, of: "operator", key, "submit", Caller.WebAccess.bearer)
    }

    private func machine(_ path: String, unit: String) throws -> IdentityBundle {
        let identity = try PeerIdentity(uri: "spiffe://\(clusterID)/site/here/node/\(path)", organizationalUnit: unit)
        let pending = try PendingCertificate(of: administrator.identity, for: identity)
        let now = WallClock.now()
        let answer = try leader.authority.signRequest(
            pending.request,
            from: identity,
            now: now,
            lifetime: .seconds(3600)
        )
        return try pending.completed(with: answer.pem, now: now)
    }

    /// The key's own certificate claims `admin`, which agents must ignore.
    private func holder(
        _ kind: String,
        of user: String,
        _ key: TokenKey,
        _ role: String,
        _ web: (String) -> Caller.WebAccess
    ) throws -> Caller {
        let claimed = PeerIdentity.user(cluster: clusterID, user: UserID(rawValue: user), right: .admin)
        return Caller(
            name: "\(kind) of \(user)",
            group: role,
            identity: try key.bundle(as: claimed, trusting: [leader.authority.certificate]),
            web: web(AccessToken(key, registered: .with { $0.user = user }).text)
        )
    }

    private func call<Request, Reply>(
        _ method: Method<Request, Reply>,
        as caller: Caller,
        _ fill: (inout Request) -> Void
    ) async throws -> Reply {
        let client = try await caller.connect(to: leader)
        let reply = try await client.call(method, .with(fill))
        await client.close()
        return reply
    }
}
