package import JobModel

/// What an ingress proxy or a warm function needs to send requests to a service.
package struct ServiceEndpoints: Sendable, Codable, Equatable {
    /// An instance that has not ended.
    package struct Instance: Sendable, Codable, Equatable {
        package let id: JobID
        /// Its name in messages, such as `shop[3]`.
        package let name: String
        /// Nil while it has no container, and while a new container is started or restored.
        ///
        /// A proxy then closes its connections to the previous container, because a lost node cannot close them.
        package let address: IPv4Address?
        /// The number of its container; nil without an address, and from a leader of an earlier release.
        let incarnation: Incarnation?
        /// The port of its version of the service.
        package let port: Int?
        /// Whether it is ready, and neither retiring nor locked.
        package let isServing: Bool
        /// Whether its container is being stopped.
        package let isStopping: Bool
        /// Whether a migration has frozen it.
        package let isFrozen: Bool
        /// Whether its container finishes its open requests before it stops or sleeps.
        package let isRetiring: Bool
        /// The routes of its version; nil if they are those of the service.
        package let routes: [ServiceRoute]?

        /// Whether it still serves from the container that it had in `earlier`; a restart keeps its id and address.
        package func servesFromContainer(of earlier: Self) -> Bool { isServing && incarnation == earlier.incarnation }
    }

    package let id: JobID
    let submitted: Timestamp
    /// The service's owner.
    package let owner: UserID?
    /// The routes as `ServiceView.servedRoutes` gives them.
    package let routes: [ServiceRoute]
    /// Whether the service has a port and is not being removed.
    package let takesCalls: Bool
    /// The sites to which its data is restricted; nil if there is no restriction.
    package let allowedSites: [SiteID]?
    /// How long an instance may take to become ready.
    package let progressTimeout: Duration
    /// When each secret with a route's certificate was last set, by its name.
    package let certificateTimes: [String: Timestamp]
    /// When each ACME certificate of the routes was stored, by its host name; nil if no route has `tls: acme`.
    package let acmeTimes: [String: Timestamp]?
    /// The thumbprint with which the proxy answers ACME challenges; nil without such a route or an account.
    package let acmeThumbprint: String?
    /// The instances, oldest first.
    package let instances: [Instance]

    package init(_ service: ServiceView, secrets: SecretTable) {
        id = service.record.id
        submitted = service.record.submitted
        owner = service.record.submitter
        let routes = service.servedRoutes
        self.routes = routes
        takesCalls = service.settings.port != nil && !service.isRemoving
        allowedSites = service.allowedSites
        progressTimeout = service.settings.update.progressTimeout
        var times: [String: Timestamp] = [:]
        for case .http(_, _, .secret(let name)?, _) in service.settings.routes {
            times[name] = secrets.secret(name, of: service.record.submitter)?.time
        }
        certificateTimes = times
        let acmeHosts = service.settings.acmeHosts
        var issued: [String: Timestamp] = [:]
        for host in acmeHosts { issued[host] = secrets.secret(host, of: .acme)?.time }
        acmeTimes = acmeHosts.isEmpty ? nil : issued
        acmeThumbprint = acmeHosts.isEmpty ? nil : secrets.acme?.thumbprint
        instances = service.instances.map { job in
            let hasContainer = job.state.mayHaveContainer && job.state != .starting && job.state != .restoring
            return Instance(
                id: job.id,
                name: job.specification.name,
                address: hasContainer ? job.address?.address : nil,
                incarnation: hasContainer ? job.incarnation : nil,
                port: job.specification.service?.port ?? service.settings.port,
                isServing: job.isServing,
                isStopping: job.state == .stopping,
                isFrozen: [.prepared, .handedOver].contains(job.migrations.current?.phase),
                isRetiring: job.instance?.retirement != nil && job.state.mayHaveContainer,
                routes: (job.specification.service?.routes).flatMap { $0 == routes ? nil : $0 }
            )
        }
    }
}

extension ClusterState {
    /// The services whose routes an ingress node serves, oldest first.
    ///
    /// The proxy sees the responses, so a service whose data is restricted to certain sites is served only there.
    package func routedServices(on node: NodeID) -> [ServiceEndpoints] {
        let record = self.node(node)
        guard networkView.isEmpty else {
            return (record.map { networkView.facts(.ingress(nil), .ingress($0.site)) } ?? []).compactMap(\.service)
                .sorted { ($0.submitted, $0.id) < ($1.submitted, $1.id) }
        }
        return services.filter { !$0.settings.routes.isEmpty }.map { ServiceEndpoints($0, secrets: secrets) }
            .filter { $0.allowedSites == nil || record?.isInAllowedSites($0.allowedSites) == true }
    }

    /// The endpoints of ``service(calledBy:)``; a view has them for the calls on its node.
    package func endpoints(calledBy job: JobRecord) -> ServiceEndpoints? {
        guard !networkView.isEmpty else { return service(calledBy: job).map { ServiceEndpoints($0, secrets: secrets) } }
        return job.specification.function?.service.flatMap {
            networkView.facts(.service($0, of: job.submitter)).first?.service
        }
    }
}
