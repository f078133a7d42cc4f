import AgentMessages
import ClusterState
import ControlMessages
import FoundationEssentials
package import JobModel
package import Logging
import Methods
package import Peers
import Raft
package import Replication
import ServiceLifecycle
import Storage
import SwiftProtobuf
import Transport

/// The traffic statistics of this node's ingress proxy, which ``ServiceReporter`` reads.
package protocol ProxyTrafficSource: Sendable {
    /// The counters since the last call and the current gauges, by service; nil on a node without ingress.
    func takeTraffic() async -> [JobID: ProxyTraffic]?

    /// Yields when a report should be sent at once.
    ///
    /// That is when a request begins to wait, when a server is disabled or has drained, and for the first request after
    /// a ``takeTraffic()`` that found no requests. It does not yield for every request.
    var reportRequests: AsyncStream<Void> { get }
}

/// Reports this node's proxy traffic and the resource usage of its service instances to the leader.
package struct ServiceReporter: Service {
    /// The shortest time between two reports.
    private static let minimumInterval = Duration.milliseconds(5)

    private let node: NodeID
    private let loads: ServiceLoads
    private let hub: ChangeHub
    private let directory: PeerDirectory
    private let link: any PeerLink
    private let proxy: (any ProxyTrafficSource)?
    private let caller: ServiceCaller
    private let addressUses: AddressUses
    private let usage: @Sendable () async -> [JobID: InstanceUsage]?
    private let logger: Logger

    /// `usage` returns the instances' resource usage since its last call, or nil while the node has no instances.
    package init(
        node: NodeID,
        loads: ServiceLoads,
        hub: ChangeHub,
        directory: PeerDirectory,
        link: any PeerLink,
        proxy: (any ProxyTrafficSource)?,
        caller: ServiceCaller,
        addressUses: AddressUses,
        logger: Logger,
        usage: @escaping @Sendable () async -> [JobID: InstanceUsage]?
    ) {
        self.node = node
        self.loads = loads
        self.hub = hub
        self.directory = directory
        self.link = link
        self.proxy = proxy
        self.logger = logger
        self.usage = usage
        self.caller = caller
        self.addressUses = addressUses
    }

    package func run() async {
        let (passes, wake) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let subscription = hub.subscribe()
        defer { subscription.end() }
        await cancelWhenGracefulShutdown {
            await withDiscardingTaskGroup { tasks in
                tasks.addTask(name: "services.report") { await report(on: passes, wake) }
                tasks.addTask(name: "services.changes") {
                    for await _ in subscription.changes {
                        let changed = subscription.takeChangedJobs()
                        let state = await loads.replica.state
                        if changed.contains(where: { state.job($0)?.instance != nil }) { wake.yield() }
                    }
                }
                tasks.addTask(name: "services.calls") { for await _ in caller.reportRequests.stream { wake.yield() } }
                tasks.addTask(name: "services.addresses") {
                    for await _ in addressUses.reportRequests.stream { wake.yield() }
                }
                guard let proxy else { return }
                tasks.addTask(name: "services.proxy") { for await _ in proxy.reportRequests { wake.yield() } }
            }
        }
    }

    private func report(on passes: AsyncStream<Void>, _ wake: AsyncStream<Void>.Continuation) async {
        var schedule = ReportSchedule()
        var last = ContinuousClock.now
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        wake.yield()
        for await _ in passes {
            timer?.cancel()
            var report = ServiceReport()
            report.proxy = await traffic()
            if let calls = caller.takeTraffic() {
                report.proxy = (report.proxy ?? [:]).merging(calls) { $0.adding($1) }
            }
            report.usedAddresses = addressUses.take()
            let used = await usage()
            let moment = ContinuousClock.now
            report.usage = used ?? [:]
            report.period = moment - last
            last = moment
            if schedule.isDue(report) { schedule.record(report, isDelivered: await send(report)) }
            let hasInstances = if used != nil { true } else if report.proxy != nil { await hasBackends } else { false }
            if let pause = schedule.delay(after: report, hasInstances: hasInstances) {
                timer = Task(name: "services.timer") {
                    try await Task.sleep(until: moment + pause)
                    wake.yield()
                }
            }
            try? await Task.sleep(until: moment + Self.minimumInterval)
        }
    }

    /// Whether the proxy has an instance to send requests to.
    ///
    /// If it has, the proxy must be polled for requests in flight, because it signals a long request only when that
    /// request ends.
    private var hasBackends: Bool {
        get async {
            await loads.replica.state.routedServices(on: node).contains {
                $0.instances.contains(where: \.isServing)
            }
        }
    }

    /// The proxy's traffic, omitting idle servers unless they are draining, so that an idle node can stop reporting.
    private func traffic() async -> [JobID: ProxyTraffic]? {
        guard let services = await proxy?.takeTraffic() else { return nil }
        let instances = await loads.replica.state.routedServices(on: node).flatMap(\.instances)
        let retiring = Set(instances.filter(\.isRetiring).map(\.id))
        return services.mapValues { unfiltered in
            var traffic = unfiltered
            traffic.servers = unfiltered.servers.filter { job, server in
                server.inFlight > 0 || server.requests > 0 || retiring.contains(job)
            }
            return traffic
        }
    }

    /// Sends a report, and returns false if no leader received it.
    ///
    /// The report's counters are then lost, but the next report repeats the gauges.
    private func send(_ report: ServiceReport) async -> Bool {
        guard let leader = await loads.replica.leader.flatMap(directory.node(of:)) else { return false }
        do {
            if leader == node {
                try await loads.receive(report, from: node)
            } else {
                let request = try WireServiceReportRequest.with { $0.report = Data(try StateCoding.encode(report)) }
                _ = try await link.call(.serviceReport, request, on: leader)
            }
            return true
        } catch {
            logger.debug("services.report.failed", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Receives other nodes' reports, keeping only the data about the sender's own instances, proxy and function calls.
    var route: Route {
        Route(.serviceReport) { request, call in
            let caller = try call.request.callingNode()
            guard var report = try? StateCoding.decode(ServiceReport.self, from: [UInt8](request.report)) else {
                throw RPCFailure(.invalid, "the report of node \(caller) cannot be read; upgrade the older agent")
            }
            let state = await loads.replica.state
            report.usage = report.usage.filter { state.job($0.key)?.node == caller }
            if state.network.member(caller) == nil { report.usedAddresses = [] }
            if let traffic = report.proxy, state.node(caller)?.isIngress != true {
                let called = state.warmFunctionServices
                report.proxy = traffic.filter { called.contains($0.key) }
            }
            try await loads.receive(report, from: caller)
            return WireServiceReportReply()
        }
    }
}

extension Method<WireServiceReportRequest, WireServiceReportReply> {
    /// Tells the leader the caller's traffic and CPU use.
    static let serviceReport = Self(
        .serviceReport,
        routing: .local,
        permission: .node,
        on: .caller,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(1) }
    )
}
