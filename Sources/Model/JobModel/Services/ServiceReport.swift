/// What one node has seen of services since its last report; the leader keeps these in memory only.
package struct ServiceReport: Sendable, Codable, Equatable {
    /// The time that the counts cover.
    package var period = Duration.zero
    /// What the node's proxy and its calls of warm functions have seen, by service; nil if it has neither.
    package var proxy: [JobID: ProxyTraffic]?
    /// What the node's own instances use, by instance.
    package var usage: [JobID: InstanceUsage] = [:]

    package init() {}
}

/// The traffic of one service in one proxy.
package struct ProxyTraffic: Sendable, Codable, Equatable {
    /// The traffic of one instance.
    package struct Server: Sendable, Codable, Equatable {
        /// Whether the proxy sends it new requests.
        package var isEnabled = true
        /// Requests and TCP connections that are open now, in the old processes of a reload too.
        package var inFlight = 0
        /// Requests in the period of the report.
        package var requests = 0
        /// Requests that got a status from 500, or no answer.
        package var errors = 0

        package init() {}
    }

    /// The traffic by instance; a retiring instance stays here until it has stopped.
    package var servers: [JobID: Server] = [:]
    /// Requests that wait in the proxy for an instance.
    package var waiting = 0
    /// A histogram of request counts by latency in milliseconds, rounded up to two significant digits.
    package var latencies: [Int: Int] = [:]

    package init() {}
}

/// The CPU use and connections of one instance.
package struct InstanceUsage: Sendable, Codable, Equatable {
    package var used = VCPUCount.zero
    /// The fraction of the time in which it waited for a CPU.
    package var pressure = 0.0
    /// What its busiest thread used; nil when that was not measured.
    package var busiestThread: VCPUCount?
    /// What its node allocates to it, which admitted deadlines may keep below its guarantee.
    package var allocation: VCPUCount?
    /// The open connections to its port; counted only while it is retired.
    package var connections: Int?
    /// Whether the `busy` command of a work space has last exited with 0; nil for other instances.
    package var isBusy: Bool?

    package init() {}
}
