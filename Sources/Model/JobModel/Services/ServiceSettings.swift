/// The settings that a service has in addition to those of a job.
package struct ServiceSettings: Sendable, Codable, Equatable {
    /// How many instances run.
    package enum Instances: Sendable, Codable, Equatable {
        /// Autoscaled between the bounds, which are equal for a fixed count.
        ///
        /// With a minimum of 0, an idle service scales to zero (sleeps).
        case range(minimum: Int, maximum: Int)
        /// One on each node that meets the constraints.
        case everyNode
    }

    /// The port that the program listens on; nil for a service that takes no connections.
    package var port: Int?
    package var instances = Instances.range(minimum: 1, maximum: 1)
    /// Decides whether an instance gets traffic.
    ///
    /// Without this check, an instance is ready when its port accepts connections and its image's `HEALTHCHECK` passes.
    /// An instance that has no port is ready as soon as it runs.
    package var readiness: HealthCheck?
    /// Decides whether an instance is restarted; without this check, an instance is restarted only when it exits.
    package var liveness: HealthCheck?
    package var routes: [ServiceRoute] = []
    package var update = UpdatePolicy()
    /// The metric for autoscaling; nil means CPU use.
    package var target: ScalingTarget?
    package var sleep = SleepPolicy()
    /// The settings of a workspace (one user's interactive service), from its template; nil for other services.
    package var workspace: WorkspaceSettings?
    /// Further short names in DNS.
    @OmitEmpty package var aliases: [String] = []
    /// The ports of the stable address that differ from the instances' ports.
    @OmitEmpty package var portAliases: [PortAlias] = []
    /// True if an instance whose program exits with code 0 is neither restarted nor replaced.
    @OmitEmpty package var restartsOnlyOnFailure = false

    package init() {}
}

extension JobSpecification {
    /// The label that names the project, such as that of a Compose file, to which a service belongs.
    package static let projectLabel = "godwit.project"

    /// The value of ``projectLabel``.
    package var project: String? { labels.first { $0.key == Self.projectLabel }?.value }

    /// The names of the stored secrets that the job needs, including the certificates of its routes.
    package var neededSecrets: [String] {
        var names = files.secretNames
        for case .http(_, _, .secret(let name)?, _) in service?.routes ?? [] { names.append(name) }
        return names
    }
}

extension ServiceSettings {
    /// The maximum number of ``aliases``, and of ``portAliases``.
    package static let aliasLimit = 16

    /// Whether a text is a DNS label, in which underscores are allowed as in Compose.
    package static func isAlias(_ text: String) -> Bool { isDNSLabel(String(text.map { $0 == "_" ? "a" : $0 })) }

    /// Whether the aliases of both kinds can be written into the nodes' hosts files and packet filters.
    package var hasValidAliases: Bool {
        let names = aliases
        let ports = portAliases
        return max(names.count, ports.count) <= Self.aliasLimit && names.allSatisfy(Self.isAlias)
            && ports.allSatisfy { (1...65535).contains($0.port) && (1...65535).contains($0.target) }
            && Set(ports.map(\.port)).count == ports.count
    }

    /// Whether the image's `HEALTHCHECK` is part of the readiness check; workspaces run images in their own way.
    package var usesImageHealthCheck: Bool { readiness == nil && port != nil && workspace == nil }

    /// The host names of the routes with `tls: acme`, each once.
    package var acmeHosts: [String] {
        var hosts: [String] = []
        for case .http(let host, _, .acme?, _) in routes where !hosts.contains(host) { hosts.append(host) }
        return hosts
    }
}

/// A readiness or liveness check, which the instance's node runs.
package struct HealthCheck: Sendable, Codable, Equatable {
    /// How the instance is checked.
    package enum Probe: Sendable, Codable, Equatable {
        /// Passes with a status from 200 to 399.
        case http(path: String)
        /// Passes when the port accepts a connection.
        case tcp
        /// Runs in the container, and passes with exit code 0.
        case command([String])
    }

    package var probe: Probe
    /// The port to check; nil is the service's port.
    package var port: Int?
    /// Sent with an HTTP check, sorted by name.
    @OmitEmpty package var headers: [Label] = []
    package var interval = Duration.seconds(2)
    package var timeout = Duration.seconds(2)
    /// Consecutive failures after which the check has failed.
    package var failures = 3
    /// The grace period after a start, in which failures are ignored until the check first passes.
    package var startPeriod = Duration.seconds(300)

    package init(_ probe: Probe) { self.probe = probe }
}

extension HealthCheck {
    /// Whether a header can be written into a request as it is.
    package static func isHeader(_ header: Label) -> Bool {
        header.key.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
            && header.value.utf8.allSatisfy { (0x20...0x7E).contains($0) }
    }

    /// The check with a `Host` header for the first HTTP route, unless it already has that header.
    package func addressed(to routes: [ServiceRoute]) -> HealthCheck {
        guard !headers.contains(where: { $0.key.lowercased() == "host" }) else { return self }
        for case .http(let host, _, _, _) in routes {
            var check = self
            check.headers = [Label(key: "Host", value: host)] + headers
            return check
        }
        return self
    }
}

/// How a new version of a service replaces the running version.
package struct UpdatePolicy: Sendable, Codable, Equatable {
    /// Instances that may exist beyond the desired number.
    package var surge = 1
    /// Instances that may be missing from the desired number; this and ``surge`` are not both 0.
    package var unavailable = 0
    /// The number of new instances that serve alongside the old version until promotion; 0 means a rolling update.
    package var canaries = 0
    /// How long the canaries must be ready before they are promoted; nil waits for `service promote`.
    package var promoteAfter: Duration?
    /// How long a new instance must be ready before it counts as available.
    package var readyFor = Duration.seconds(1)
    /// How long an update may make no progress before it has failed.
    package var progressTimeout = Duration.seconds(300)
    /// How long an instance may take to finish its requests before it is signalled.
    package var drainTimeout = Duration.seconds(30)
    /// Whether a failed update is rolled back rather than paused.
    package var rollsBack = true
    /// Whether a change to one of the service's secrets starts an update.
    package var followsSecrets = false

    package init() {}
}

/// The metric and target value for autoscaling.
package enum ScalingTarget: Sendable, Codable, Equatable {
    /// `percentile` per cent of the requests are answered within `limit`.
    case latency(limit: Duration, percentile: Double)
    /// Each instance uses this fraction of its `resources.cpus`.
    case cpuUse(Double)
    /// Each instance has this many requests in flight.
    case requestsInFlight(Double)
}

/// The scale-to-zero settings of a service with a minimum of 0 instances.
package struct SleepPolicy: Sendable, Codable, Equatable {
    /// The time without a request after which the last instance is checkpointed and stopped.
    package var after = Duration.seconds(300)
    /// Whether additional instances also start from that checkpoint.
    ///
    /// Such clones begin with the same random number generator state.
    package var clones = false

    package init() {}
}
