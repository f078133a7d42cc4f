package import JobModel

/// A host that can probe and measure service instances; on other hosts every health check passes.
package protocol InstanceHost: ContainerHost {
    /// Runs a check once against the container's own address and `port`; returns why it failed, or nil.
    ///
    /// The cause of a failure is investigated only if `explains` is set, because that takes time.
    func run(
        _ check: HealthCheck,
        port: Int?,
        at address: IPv4Address?,
        in key: ContainerKey,
        explains: Bool
    ) async -> String?
    /// The `HEALTHCHECK` of the image that a job has got from `source`.
    func imageHealthCheck(of job: JobID, from source: JobSpecification.ImageSource) async -> HealthCheck?
    /// The container's open TCP connections to `port`, and from outside to any port; nil if they cannot be counted.
    ///
    /// Those of `peers` are left out.
    func connectionCount(to port: Int?, in key: ContainerKey, ignoring peers: Set<IPv4Address>) -> Int?
    /// The CPU time of the container's threads, by thread ID; empty if the kernel does not report it.
    func threadTimes(of key: ContainerKey) -> [Int32: Duration]
}
