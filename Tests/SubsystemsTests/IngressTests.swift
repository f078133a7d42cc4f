import ClusterState
import JobModel
import Testing

@testable import HAProxy
@testable import Ingress
@testable import JobRules

/// What a proxy is told about services, and what it reports.
struct IngressTests {
    private func record(_ id: String) -> JobRecord {
        let specification = JobSpecification(name: id, kind: .batch, image: .rootFolder(path: "/r"))
        return JobRecord(
            Submission(
                id: JobID(rawValue: id),
                specification: specification,
                submitter: UserID(rawValue: "u"),
                time: .epoch
            )
        )
    }

    private func instance(_ id: String, _ state: JobState, isReady: Bool, isRetiring: Bool = false) -> JobRecord {
        var (record, status, flow) = (record(id), InstanceStatus(version: 1), Flow())
        status.readySince = isReady ? .epoch : nil
        status.retirement = isRetiring ? .init(purpose: .stop, since: .epoch) : nil
        flow.instance = status
        (record.flow, record.state) = (flow, state)
        record.address = IPv4Prefix(IPv4Address(rawValue: 0x0A00_0001), length: 32)
        return record
    }

    private func service(_ instances: JobRecord...) -> ServiceEndpoints {
        var settings = ServiceSettings()
        settings.port = 8080
        settings.routes = [
            .http(host: "a.org", path: "/", certificate: .cluster), .tcp(port: 70, sendsProxyProtocol: true),
        ]
        let view = ServiceView(
            record: record("shop"),
            settings: settings,
            status: ServiceStatus(),
            instances: instances
        )
        return ServiceEndpoints(view, secrets: SecretTable())
    }

    @Test func `Only ready instances get requests, also while they migrate`() {
        let shop = service(
            instance("ready", .running, isReady: true),
            instance("moving", .migrating, isReady: true),
            instance("starting", .running, isReady: false),
            instance("retiring", .running, isReady: true, isRetiring: true),
            instance("asleep", .suspended, isReady: false),
            // Without a server, the proxy closes its connections to the container before.
            instance("restarting", .starting, isReady: false),
            instance("restoring", .restoring, isReady: false)
        )
        let configuration = ProxyConfiguration([shop], certificates: [:])
        #expect(configuration.pools.map(\.tcpPort) == [70, nil] && configuration.sanitized == configuration)
        #expect(configuration.pools[1].servers.map(\.name) == ["ready", "moving", "starting", "retiring"])
        #expect(configuration.pools[1].servers.map(\.isEnabled) == [true, true, false, false])
        // The proxy keeps the certificate that it has until one is fetched.
        #expect(configuration.certificates == ["a.org": nil])
    }

    @Test func `During an update each instance is reached on the ports of its own version`() {
        func settings(ports: [Int: Int]) -> ServiceSettings {
            var settings = ServiceSettings()
            settings.port = 8080
            settings.routes = ports.sorted { $0.key < $1.key }.map { published, port in
                var options = ServiceRoute.Options()
                options.port = port
                return .tcp(port: published, sendsProxyProtocol: false, options: options)
            }
            return settings
        }
        var old = instance("old", .running, isReady: true)
        old.specification.service = settings(ports: [70: 1000])
        var new = instance("new", .running, isReady: true)
        let target = settings(ports: [70: 2000, 71: 3000])
        new.specification.service = target
        let view = ServiceView(
            record: record("shop"),
            settings: target,
            status: ServiceStatus(),
            instances: [old, new]
        )
        let pools = ProxyConfiguration([ServiceEndpoints(view, secrets: SecretTable())], certificates: [:]).pools
        #expect(pools.map { $0.servers.map(\.port) } == [[1000, 2000], [3000]])
    }

    @Test func `No route of a new version leads around the protection of an old instance`() {
        var options = ServiceRoute.Options()
        options.login = .init(users: [UserID(rawValue: "u")])
        var target = ServiceSettings()
        target.port = 8080
        var earlier = target
        let page = ServiceRoute.http(host: "a.org", path: "/", certificate: .cluster)
        earlier.routes = [page, .http(host: "a.org", path: "/admin", certificate: .cluster, options: options)]
        target.routes = [page, .http(host: "b.org", path: "/", certificate: nil)]
        var old = instance("old", .running, isReady: true)
        old.specification.service = earlier
        var new = instance("new", .running, isReady: true)
        new.specification.service = target
        let view = ServiceView(
            record: record("shop"),
            settings: target,
            status: ServiceStatus(),
            instances: [old, new]
        )
        let proxy = ProxyConfiguration([ServiceEndpoints(view, secrets: SecretTable())], certificates: [:])
        let pools = proxy.routes.map { route in proxy.pools.first { $0.variant == route.variant } }
        #expect(proxy.routes.map { $0.host + $0.path } == ["a.org/", "b.org/", "a.org/admin"])
        #expect(pools.map { $0?.servers.map(\.name) } == [["old", "new"], ["new"], ["old", "new"]])
        #expect(pools.map { $0?.policy.needsLogin } == [false, false, true])
    }

    @Test(arguments: [(Migration.Phase.preparing, true), (.prepared, false), (.handedOver, false), (.running, true)])
    func `Requests wait while a migration freezes an instance`(phase: Migration.Phase, isEnabled: Bool) {
        var moving = instance("x", .migrating, isReady: true)
        let order = MigrationOrder(job: moving.id, to: NodeID(rawValue: "b"), by: nil, reason: "", time: .epoch)
        moving.migrations.current = Migration(
            order,
            number: 1,
            source: NodeID(rawValue: "a"),
            incarnation: moving.incarnation
        )
        moving.migrations.current?.phase = phase
        #expect(ProxyConfiguration([service(moving)], certificates: [:]).pools[1].servers[0].isEnabled == isEnabled)
    }

    @Test func `An instance that is ready again after a restart has lost its earlier requests`() {
        var job = instance("x", .running, isReady: true)
        let before = service(job).instances[0]
        #expect(before.servesFromContainer(of: before))
        job.incarnation = job.incarnation.next
        let after = service(job).instances[0]
        #expect(after.isServing && !after.servesFromContainer(of: before))
    }

    @Test func `A retiring instance is drained only when the proxy was told to disable it`() {
        let before = service(instance("x", .running, isReady: true))
        let after = service(instance("x", .running, isReady: true, isRetiring: true))
        func isEnabled(told: ServiceEndpoints) -> Bool? {
            ProxyTraffic(of: after, PoolSample(), configuration: ProxyConfiguration([told], certificates: [:]))?
                .servers[JobID(rawValue: "x")]?.isEnabled
        }
        #expect(isEnabled(told: before) == true && isEnabled(told: after) == false)
        #expect(ProxyTraffic(of: before, PoolSample(), configuration: ProxyConfiguration()) == nil)
    }
}
