/// One node's service metrics since its last report.
///
/// The leader keeps them in memory only.
package struct ServiceReport: Sendable, Codable, Equatable {
    /// The time that the counts cover.
    package var period = Duration.zero
    /// The traffic that the node's proxy and its function calls sent to each service; nil if the node has neither.
    package var proxy: [JobID: ProxyTraffic]?
    /// The resource usage of each instance on the node.
    package var usage: [JobID: InstanceUsage] = [:]
    /// The stable addresses at which the node's clients wait, and those in use whose services may go to sleep.
    @OmitEmpty package var usedAddresses: [IPv4Address] = []

    package init() {}
}

/// The traffic of one service in one proxy.
package struct ProxyTraffic: Sendable, Codable, Equatable {
    /// The traffic of one instance.
    package struct Server: Sendable, Codable, Equatable {
        /// Whether the proxy sends new requests to the instance.
        package var isEnabled = true
        /// The open requests and TCP connections, including those of proxy processes that are draining after a reload.
        package var inFlight = 0
        /// Requests in the period of the report.
        package var requests = 0
        /// Requests that got a status of 500 or above, or no response.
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
    /// The fraction of the time in which the instance waited for a CPU.
    package var pressure = 0.0
    /// The CPU use of the busiest thread, or nil if it was not measured.
    package var busiestThread: VCPUCount?
    /// The vCPUs allocated to the instance.
    ///
    /// Jobs with admitted deadlines can push this below the instance's guarantee.
    package var allocation: VCPUCount?
    /// The open connections to the instance's ports, which are counted only while it drains.
    package var connections: Int?
    /// Whether a workspace's `busy` command last exited with 0, or another instance that may sleep has a connection.
    package var isBusy: Bool?

    package init() {}
}
