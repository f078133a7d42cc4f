import ClusterState
package import JobModel
package import Replication
import Synchronization

/// Sends calls of warm functions (functions that a running service answers) to that service's instances.
///
/// Calls are counted like proxied requests, so they wake a sleeping service, keep it awake and drive its autoscaling.
package final class ServiceCaller: Sendable {
    /// Why a call has reached no instance.
    package struct Unreachable: Error, CustomStringConvertible {
        /// The reason and its remedy, without a trailing full stop.
        package let description: String
    }

    /// The most instances to try for one call; the next is tried only if an instance stops during the request.
    private static let attemptLimit = 3
    /// How long the state may take to show the exit of an instance whose connection broke.
    private static let exitReportTime: Duration = .seconds(3)

    private let replica: Replica
    private let hub: ChangeHub
    /// The call counters by service, or nil while there is nothing to report.
    private let traffic = Mutex<[JobID: ProxyTraffic]?>(nil)
    /// Yields when a load report should be sent at once.
    let reportRequests = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    package init(replica: Replica, hub: ChangeHub) {
        self.replica = replica
        self.hub = hub
    }

    /// Runs `request` with `ADDRESS:PORT` of a ready instance of a call's service, and returns the HTTP status.
    ///
    /// It waits for a ready instance, and retries on another if the instance stops during the request.
    package func send(
        _ call: JobID,
        _ request: @escaping @Sendable (String) async throws -> Int
    ) async throws -> Int {
        for _ in 0..<Self.attemptLimit {
            let (service, instance, endpoint) = try await readyInstance(for: call)
            let began = ContinuousClock.now
            var status: Int?
            updateTraffic(service) { $0.servers[instance.id, default: .init()].inFlight += 1 }
            defer { recordCompletion(status: status, after: began.duration(to: .now), on: instance.id, of: service) }
            do {
                status = try await whileRunning(instance.id, for: call) { try await request(endpoint) }
            } catch {
                guard try await stopsSoon(instance, for: call) else { throw error }
            }
            if let status { return status }
        }
        throw Unreachable(description: "\(Self.attemptLimit) instances of its service stopped while handling the call")
    }

    /// Whether an instance stops serving or is restarted within ``exitReportTime``.
    private func stopsSoon(_ instance: ServiceEndpoints.Instance, for call: JobID) async throws -> Bool {
        let end = ContinuousClock.now + Self.exitReportTime
        repeat {
            try await Task.sleep(for: .milliseconds(50))
            if await current(instance.id, for: call)?.servesFromContainer(of: instance) != true { return true }
        } while ContinuousClock.now < end
        return false
    }

    /// Waits for a ready instance, and picks the one with the fewest requests in flight from this node.
    private func readyInstance(
        for call: JobID
    ) async throws -> (service: JobID, instance: ServiceEndpoints.Instance, endpoint: String) {
        let began = ContinuousClock.now
        var awaitedService: JobID?
        defer { if let awaitedService { updateTraffic(awaitedService) { $0.waiting -= 1 } } }
        while true {
            let state = await replica.state
            guard let job = state.job(call) else { throw CancellationError() }
            let name = job.specification.function?.service ?? ""
            guard let service = state.endpoints(calledBy: job), service.takesCalls else {
                throw Unreachable(description: "\(job.submitter) has no service '\(name)' with a port; apply it first")
            }
            if let sites = service.allowedSites, job.specification.allowedSites?.allSatisfy(sites.contains) != true {
                throw Unreachable(
                    description: "service '\(name)' was restricted to \(sites.siteNames) meanwhile; call again"
                )
            }
            let id = service.id
            let servers = traffic.withLock { $0?[id]?.servers } ?? [:]
            let ready = service.instances.filter { $0.isServing && !$0.isStopping }.shuffled()
            if let best = ready.min(by: { servers[$0.id]?.inFlight ?? 0 < servers[$1.id]?.inFlight ?? 0 }),
                let address = best.address, let port = best.port
            {
                return (id, best, "\(address):\(port)")
            }
            let waited = began.duration(to: .now)
            let limit = service.progressTimeout
            guard waited < limit else {
                throw Unreachable(
                    description:
                        "service '\(name)' was not ready within \(limit.text); see `godwit service show \(name)`"
                )
            }
            if awaitedService != id {
                if let awaitedService { updateTraffic(awaitedService) { $0.waiting -= 1 } }
                awaitedService = id
                updateTraffic(id) { $0.waiting += 1 }
                reportRequests.continuation.yield()
            }
            try await Task.sleep(for: .milliseconds(waited < .seconds(3) ? 5 : 100))
        }
    }

    /// Runs `body`, or returns nil as soon as the instance loses its container, because the request would then hang.
    private func whileRunning(
        _ instance: JobID,
        for call: JobID,
        _ body: @escaping @Sendable () async throws -> Int
    ) async throws -> Int? {
        let subscription = hub.subscribe(toAll: true)
        defer { subscription.end() }
        subscription.wake()
        return try await withThrowingTaskGroup(of: Int?.self) { group in
            defer { group.cancelAll() }
            group.addTask(name: "call.request") { try await body() }
            group.addTask(name: "call.instance") {
                for await _ in subscription.changes {
                    _ = subscription.takeChangedJobs()
                    if await self.current(instance, for: call)?.address == nil { return nil }
                }
                throw CancellationError()
            }
            return try await group.next() ?? nil
        }
    }

    /// An instance of a call's service, unless it has ended.
    private func current(_ instance: JobID, for call: JobID) async -> ServiceEndpoints.Instance? {
        let state = await replica.state
        return state.job(call).flatMap(state.endpoints(calledBy:))?.instances.first { $0.id == instance }
    }

    private func recordCompletion(status: Int?, after time: Duration, on instance: JobID, of service: JobID) {
        updateTraffic(service) { traffic in
            var server = traffic.servers[instance] ?? .init()
            server.inFlight -= 1
            server.requests += 1
            if status ?? 500 >= 500 { server.errors += 1 }
            traffic.servers[instance] = server
            traffic.latencies[Int((time.inSeconds * 1000).rounded(.up)), default: 0] += 1
        }
    }

    private func updateTraffic(_ service: JobID, _ change: (inout ProxyTraffic) -> Void) {
        let wasIdle = traffic.withLock { traffic in
            var all = traffic ?? [:]
            defer { traffic = all }
            change(&all[service, default: ProxyTraffic()])
            return traffic?.isEmpty ?? true
        }
        if wasIdle { reportRequests.continuation.yield() }
    }

    /// Returns the counters since the last call, and the current gauges.
    ///
    /// After traffic has stopped, the result is empty once, which resets the leader's gauges, and is nil from then on.
    func takeTraffic() -> [JobID: ProxyTraffic]? {
        traffic.withLock { traffic in
            let taken = traffic
            traffic = taken?.isEmpty == false ? taken?.compactMapValues(\.gauges) : nil
            return taken
        }
    }
}

extension ProxyTraffic {
    /// A copy with only the gauges, or nil if no request is in flight or waiting.
    fileprivate var gauges: Self? {
        var gauges = Self()
        gauges.waiting = waiting
        for (instance, server) in servers where server.inFlight > 0 {
            gauges.servers[instance, default: Server()].inFlight = server.inFlight
        }
        return gauges == Self() ? nil : gauges
    }

    /// The sum of this proxy traffic and the traffic of function calls.
    func adding(_ calls: Self) -> Self {
        var sum = self
        sum.waiting += calls.waiting
        sum.latencies.merge(calls.latencies, uniquingKeysWith: +)
        sum.servers.merge(calls.servers) { proxied, called in
            var server = proxied
            server.inFlight += called.inFlight
            server.requests += called.requests
            server.errors += called.errors
            return server
        }
        return sum
    }
}
