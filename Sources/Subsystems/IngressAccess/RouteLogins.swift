import ClusterState
import HAProxy
import Ingress
import JobModel
import TLS

/// Decides which sessions may use the routes with a login, and remembers which connections they have opened.
actor RouteLogins {
    /// Asks the cluster what a key may use on a host name; returns nil for a key that is not valid.
    typealias Lookup = @Sendable (_ keyHash: String, _ host: String) async throws -> RouteAdmission?

    /// A route with a login.
    struct Target: Hashable {
        var host: String
        var path: String
        var owner: UserID
        var service: JobID
    }

    /// The answer to one session's request.
    enum Verdict: Equatable {
        case admitted(UserID)
        /// The session is valid, but the route does not admit its user.
        case refused(UserID)
        case notSignedIn
        /// The cluster cannot be asked.
        case unknown
    }

    private struct Question: Hashable {
        var keyHash: String
        var host: String
    }

    private struct Use: Hashable {
        var session: String
        var pool: String
    }

    /// How long an answer of the cluster is used.
    static let period = Duration.seconds(5)
    /// How long it is used if the cluster gives no new one.
    private static let graceTime = Duration.seconds(60)
    /// This outlasts the time for which the proxy admits a connection's requests without asking again.
    private static let useLifetime = Duration.seconds(10)
    private static let tableLimit = 100_000
    private static let sessionLimitPerConnection = 256
    private static let concurrentLookupLimit = 64

    private let now: @Sendable () -> Timestamp
    private let lookup: Lookup
    /// The routes with a login, by the names of their pools.
    private(set) var targets: [String: Target] = [:]
    private var answers: [Question: (admission: RouteAdmission?, time: Timestamp)] = [:]
    private var lookups: [Question: Task<Void, Never>] = [:]
    /// When each session was last admitted, by the client's connection.
    private var uses: [String: [Use: Timestamp]] = [:]

    init(now: @escaping @Sendable () -> Timestamp, lookup: @escaping Lookup) {
        self.now = now
        self.lookup = lookup
    }

    /// Takes over the routes of these services.
    func follow(_ services: [ServiceEndpoints]) {
        targets = [:]
        for service in services {
            for route in service.routes where route.options.login != nil {
                guard case .http(let host, let path, _, _) = route, let owner = service.owner else { continue }
                let entry = ProxyConfiguration.Route(
                    host: host,
                    path: path,
                    serviceID: service.id.rawValue,
                    variant: service.poolVariant(of: route)
                )
                targets[entry.poolName] = Target(host: host, path: path, owner: owner, service: service.id)
            }
        }
    }

    /// The route of a pool or, for the page that ends a sign-in, any route of the host name.
    func target(pool: String, host: String) -> Target? {
        targets[pool] ?? targets.values.filter { $0.host == host }.min { $0.path < $1.path }
    }

    /// Decides about a request of the proxy, and notes its connection; returns the user if it is admitted.
    func admit(_ session: String, to stream: ClientStream) async -> UserID? {
        guard let target = targets[stream.pool], uses.count < Self.tableLimit,
            uses[stream.connection, default: [:]].count < Self.sessionLimitPerConnection,
            case .admitted(let user) = await verdict(on: session, at: target)
        else { return nil }
        uses[stream.connection, default: [:]][Use(session: session, pool: stream.pool)] = now()
        return user
    }

    func verdict(on session: String, at target: Target) async -> Verdict {
        guard let pass = RoutePass(session: session, for: target.host, of: target.owner, now: now()) else {
            return .notSignedIn
        }
        let question = Question(keyHash: pass.keyHash, host: target.host)
        if answer(to: question, within: Self.period) == nil { await ask(question) }
        guard let answer = answer(to: question, within: Self.graceTime) else { return .unknown }
        guard let admission = answer else { return .notSignedIn }
        let isAdmitted = admission.owner == target.owner && admission.paths.contains(target.path)
        return isAdmitted ? .admitted(admission.user) : .refused(admission.user)
    }

    private func answer(to question: Question, within age: Duration) -> RouteAdmission?? {
        guard let known = answers[question], (Duration.zero..<age).contains(now() - known.time) else { return .none }
        return .some(known.admission)
    }

    private func ask(_ question: Question) async {
        // Anybody can sign a pass with a new key, so such questions must not crowd out those about real sessions.
        let isReal = answers[question]?.admission != nil
        if lookups[question] == nil, isReal || lookups.count < Self.concurrentLookupLimit {
            lookups[question] = Task(name: "ingress.login") {
                let asked = now()
                defer { lookups[question] = nil }
                do {
                    let admission = try await lookup(question.keyHash, question.host)
                    if admission == nil, answers.count >= Self.tableLimit {
                        answers = answers.filter { $1.admission != nil }
                    }
                    answers[question] = (admission, asked)
                } catch {
                    // The last answer holds until the grace time is over.
                }
            }
        }
        await lookups[question]?.value
    }

    /// Closes the requests, such as WebSockets, whose sessions are no longer admitted.
    ///
    /// A request that an earlier agent has admitted is closed too, because nobody could check it again.
    func closeEndedSessions(
        with close: (@escaping @Sendable (ClientStream) -> Bool) async -> Set<ClientStream>?
    ) async {
        let began = now()
        answers = answers.filter { began - $0.value.time < Self.graceTime }
        guard !targets.isEmpty || !uses.isEmpty else { return }
        let ended = await endedUses()
        let endedConnections = Set(uses.filter { !ended.isDisjoint(with: $0.value.keys) }.keys)
        guard let open = await close({ endedConnections.contains($0.connection) }) else { return }
        // A request is noted before it reaches its pool, so `uses` has by now all that were listed.
        let unknown = open.filter { targets[$0.pool] != nil && uses[$0.connection] == nil }
        if !unknown.isEmpty { _ = await close { unknown.contains($0) } }
        let openConnections = Set(open.map(\.connection))
        for (connection, times) in uses {
            let kept = times.filter { use, time in
                began - time < Self.useLifetime || openConnections.contains(connection) && !ended.contains(use)
            }
            uses[connection] = kept.isEmpty ? nil : kept
        }
    }

    private func endedUses() async -> Set<Use> {
        let checks = Set(uses.values.flatMap(\.keys)).compactMap { use in targets[use.pool].map { (use, $0) } }
        return await withTaskGroup(of: Use?.self) { group in
            for (use, target) in checks {
                group.addTask(name: "ingress.recheck") {
                    if case .admitted = await self.verdict(on: use.session, at: target) { nil } else { use }
                }
            }
            var ended = Set<Use>()
            for await case let use? in group { ended.insert(use) }
            return ended
        }
    }
}
