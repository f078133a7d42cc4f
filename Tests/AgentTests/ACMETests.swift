import ClusterState
import ControlMessages
import Foundation
import JobModel
import LinuxSystem
import Logging
import Methods
import Replication
import Secrets
import SwiftProtobuf
import Synchronization
import TLS
import Testing
import Transport

@testable import ACME
@testable import ACMEOrders
@testable import Agent
@testable import AgentTestSupport
@testable import Certificates

/// A CA with its own clock, which issues certificates for 90 days.
private final class InMemoryCA: CertificateOrdering {
    struct State {
        var now = WallClock.now()
        var failure: OrderFailure?
        var orders: [[String]] = []
        var accounts: Set<String> = []
    }

    let isInstalled = true
    let state = Mutex(State())

    var now: Timestamp { state.withLock { $0.now } }
    var orderCount: Int { state.withLock { $0.orders.count } }

    func advance(_ duration: Duration) { state.withLock { $0.now = $0.now + duration } }
    func fail(with failure: OrderFailure?) { state.withLock { $0.failure = failure } }

    func order(for hosts: [String], as account: ACMEAccountKey) async throws -> HostCertificate {
        let failure = state.withLock { state in
            state.orders.append(hosts)
            state.accounts.insert(account.thumbprint)
            return state.failure
        }
        if let failure { throw failure }
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "ca"), now: now)
        return try authority.issue(host: hosts[0], now: now)
    }
}

/// A cluster of one agent, whose ACME passes a test runs by hand.
private struct ACMEBench {
    let agent: ClusterAgent
    let secrets: SecretManager
    let ca = InMemoryCA()
    var settings = ACMESettings()

    static func with(_ body: (inout ACMEBench) async throws -> Void) async throws {
        try await ClusterBench.with(["a"]) { cluster, agents in
            let agent = agents[0]
            _ = try await agent.ask(.networkSet, .with { $0.enabled = true })
            try await ClusterBench.until { await agent.replica.state.encryptsSecrets }
            let link = cluster.network.link(of: agent.node, member: agent.replica.member, directory: agent.directory)
            var bench = ACMEBench(agent: agent, secrets: agent.base.secrets(over: link))
            bench.settings.server = "https://ca.test/dir"
            bench.settings.dnsProvider = "exec"
            try await body(&bench)
        }
    }

    /// Applies the service `shop` past the agent's own check, since the agent has no ACME server.
    func publish(_ hosts: String...) async throws {
        var service = ServiceSettings()
        service.port = 8080
        service.instances = .range(minimum: 0, maximum: 0)
        service.routes = hosts.map { .http(host: $0, path: "/", certificate: .acme) }
        var job = JobSpecification(name: "shop", kind: .batch, image: .rootFolder(path: "/r"))
        job.service = service
        job.checkpoint.recovery = .restart
        let id = JobID(rawValue: "shopaaaaaaaa")
        let submission = Submission(
            id: id,
            specification: job,
            submitter: UserID(rawValue: "ada"),
            time: WallClock.now()
        )
        #expect(try await agent.replica.propose(.service(.applyService(submission))).refusal == nil)
    }

    /// A service that remembers nothing, as under a new leader.
    var service: ACMEService {
        ACMEService(
            settings,
            client: ca,
            replica: agent.replica,
            vault: ACMEService.Vault(
                decrypt: { [secrets] in try await secrets.secret($0, of: .acme) },
                encrypt: { [secrets, ca] in try await secrets.encrypt($0, as: $1, of: .acme, at: ca.now) }
            ),
            logger: agent.base.logger,
            proxyDelay: .zero,
            now: { [ca] in ca.now }
        )
    }

    /// Lets time pass, runs several passes, and returns how many orders they made.
    func orders(after duration: Duration = .zero) async -> Int {
        ca.advance(duration)
        let before = ca.orderCount
        for _ in 1...4 { await service.reconcile() }
        return ca.orderCount - before
    }
}

/// When certificates are ordered, and what their owners are told.
@Suite(.timeLimit(.minutes(5)))
struct ACMETests {
    private static let day = Duration.seconds(86_400)
    private static let refusal = OrderFailure("the CA answered dns: no such name", errorType: "dns")

    @Test func `A certificate is ordered once, and renewed after two thirds of its lifetime`() async throws {
        try await ACMEBench.with { bench in
            try await bench.publish("a.test")
            #expect(await bench.orders() == 1)
            let stored = try await HostCertificate(pem: bench.secrets.secret("a.test", of: .acme))
            #expect(stored.defect(for: "a.test", at: bench.ca.now) == nil)
            #expect(await bench.orders(after: Self.day * 59) == 0)
            #expect(await bench.orders(after: Self.day * 2) == 1)
            let state = await bench.agent.replica.state
            let endpoints = try #require(state.routedServices(on: bench.agent.node).first)
            #expect(bench.ca.state.withLock { $0.accounts } == [try #require(endpoints.acmeThumbprint)])
            #expect(endpoints.acmeTimes == ["a.test": bench.ca.now])
            #expect(await bench.service.problems().isEmpty)
        }
    }

    @Test func `A failing host gets five attempts in its first hour, and its owner learns why`() async throws {
        try await ACMEBench.with { bench in
            bench.ca.fail(with: Self.refusal)
            try await bench.publish("a.test")
            var attempts = await bench.orders()
            for _ in 1...60 { attempts += await bench.orders(after: .seconds(60)) }
            #expect(attempts == 5)
            let problem = try #require(await bench.service.problems().first)
            #expect(problem.message.contains("a.test has no certificate: the CA answered dns"))
            #expect(problem.reason.job != nil)
            #expect(problem.isWorkloadProblem)
            bench.ca.fail(with: nil)
            #expect(await bench.orders(after: .seconds(120)) == 1)
            #expect(await bench.service.problems().isEmpty)
        }
    }

    @Test func `A failed renewal keeps the certificate, and hides the DNS provider's error`() async throws {
        try await ACMEBench.with { bench in
            try await bench.publish("a.test")
            #expect(await bench.orders() == 1)
            let first = try await bench.secrets.secret("a.test", of: .acme)
            bench.ca.fail(with: OrderFailure("zone of customer 4711 is locked"))
            #expect(await bench.orders(after: Self.day * 61) == 1)
            #expect(try await bench.secrets.secret("a.test", of: .acme) == first)
            let problem = try #require(await bench.service.problems().first)
            #expect(problem.message.contains("is not renewed"))
            #expect(!problem.message.contains("4711"))
            #expect(!problem.isWorkloadProblem)
        }
    }

    @Test func `A certificate outlasts its route until it expires`() async throws {
        try await ACMEBench.with { bench in
            try await bench.publish("a.test")
            #expect(await bench.orders() == 1)
            try await bench.publish()
            #expect(await bench.orders(after: Self.day * 30) == 0)
            try await bench.publish("a.test")
            #expect(await bench.orders() == 0)
            try await bench.publish()
            #expect(await bench.orders(after: Self.day * 61) == 0)
            let secrets = await bench.agent.replica.state.secrets
            #expect(secrets.acme?.orders == [])
            #expect(secrets.all.map(\.name) == [ACMERecords.accountKeyName])
        }
    }

    @Test func `Another server, or the removal of its secret, replaces a certificate`() async throws {
        try await ACMEBench.with { bench in
            try await bench.publish("a.test")
            #expect(await bench.orders() == 1)
            let removal = WireSecretRemoveRequest.with {
                $0.name = "a.test"
                $0.user = UserID.acme.rawValue
            }
            _ = try await bench.agent.ask(.secretRemove, removal)
            #expect(await bench.orders() == 1)
            bench.settings.server = "https://other.test/dir"
            #expect(await bench.orders() == 0)
            #expect(await bench.orders(after: .seconds(120)) == 1)
        }
    }

    @Test func `A user gets a limited number of new host names in a week`() async throws {
        try await ACMEBench.with { bench in
            bench.settings.newHostsPerWeek = 2
            try await bench.publish("a.test", "b.test", "c.test")
            #expect(await bench.orders() == 2)
            #expect(await bench.service.problems().first?.message.contains("acme.newHostsPerWeek") == true)
            #expect(await bench.orders(after: Self.day * 6) == 0)
            #expect(await bench.orders(after: Self.day) == 1)
        }
    }

    @Test func `Nothing is ordered while no ingress node could answer the challenge`() async throws {
        try await ACMEBench.with { bench in
            bench.settings.dnsProvider = nil
            try await bench.publish("a.test")
            #expect(await bench.orders() == 0)
        }
    }

    @Test func `A missing account key uses no attempt, and only administrators learn its path`() async throws {
        try await ACMEBench.with { bench in
            bench.settings.accountKeyFile = "/missing/acme.key"
            try await bench.publish("a.test")
            let service = bench.service
            await service.reconcile()
            let problems = await service.problems()
            #expect(problems.map { $0.reason.job != nil } == [false, true])
            #expect(problems.map { $0.message.contains("/missing/acme.key") } == [true, false])
            bench.settings.accountKeyFile = nil
            #expect(await bench.orders() == 1)
        }
    }

    @Test func `A route is refused if the leader has no ACME server`() async throws {
        try await ACMEBench.with { bench in
            let text = "{service: shop, image: docker://shop:1, port: 80, route: {host: a.test, tls: acme}}"
            let file = WireServiceApplyRequest.with {
                $0.document.name = "shop.yaml"
                $0.document.content = Data(text.utf8)
            }
            let agent = bench.agent
            let refusal = await failure { _ = try await agent.ask(.serviceApply, file) }
            #expect(refusal?.message.contains("acme.server") == true)
        }
    }

    @Test func `A server's stored certificate is due at once when its host names change`() async throws {
        let folder = "/tmp/godwit-acme-test-\(UInt32.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(folder) }
        let ca = InMemoryCA()
        let first = StoredCertificate(ACMESettings(), hosts: ["a.test"], folder: folder, client: ca)
        #expect(first.renewalTime == nil)
        try await first.obtain { _ in }
        #expect(try #require(first.renewalTime) > ca.now + Self.day * 59)
        #expect(FileSystem.status(first.file)?.mode == 0o600)
        let second = StoredCertificate(ACMESettings(), hosts: ["b.test"], folder: folder, client: ca)
        #expect(second.renewalTime == .epoch)
        try await second.obtain { _ in }
        #expect(ca.state.withLock { $0.accounts.count } == 1)
    }

    @Test func `The cause of a failure is taken from the end of lego's log, without credentials`() {
        let refused = """
            2027/01/04 01:16:07 [INFO] retry due to: acme: error: 400 :: urn:ietf:params:acme:error:badNonce :: invalid
            2027/01/04 01:16:15 [INFO] [a.test] acme: Trying to solve HTTP-01
            2027/01/04 01:16:15 Could not obtain certificates:
            \terror: one or more domains had a problem:
            [a.test] acme: error: 403 :: urn:ietf:params:acme:error:unauthorized :: Non-200 status\u{1B}code
            """
        let answer = OrderFailure("the CA answered unauthorized: Non-200 status code", errorType: "unauthorized")
        #expect(OrderFailure(log: refused, hiding: []) == answer)
        let credentials = OrderFailure.credentials(in: ["PATH=/bin", "DNS_TOKEN=0123456789abcdef"])
        let local = OrderFailure(log: "2027/01/04 01:16:21 /bin: ?token=0123456789abcdef failed", hiding: credentials)
        #expect(local == OrderFailure("/bin: ?token=[hidden] failed"))
    }
}
