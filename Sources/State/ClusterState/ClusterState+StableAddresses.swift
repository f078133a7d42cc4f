package import JobModel

// The stable addresses of services.
extension ClusterState {
    /// The stable address of a service; nil while the network is disabled, or if the service has none.
    ///
    /// An instance on a manually configured bridge is outside the cluster network, so its service has none.
    package func stableAddress(of service: ServiceView) -> IPv4Address? {
        service.instances.contains { $0.address?.isRouted == false } ? nil : assignedAddress(of: service.record)
    }

    /// The stable address of an instance's service, which the instance's node knows.
    package func stableAddress(ofInstance job: JobRecord) -> IPv4Address? {
        job.instance == nil ? nil : job.parent.flatMap(self.job).flatMap(assignedAddress)
    }

    /// For each instance on a node, the stable address of its service with that instance as the only target.
    package func hostedInstances(on node: NodeID) -> [StableAddress] {
        jobs(in: .on(node)).compactMap { job in
            guard let address = stableAddress(ofInstance: job), let target = job.target else { return nil }
            return StableAddress(address, targets: [target])
        }
    }

    func assignedAddress(of service: JobRecord) -> IPv4Address? {
        service.service?.addressIndex.flatMap { network.settings?.stableAddress(at: $0) }
    }

    /// Where a service's stable address leads, and whose it is.
    func balancing(of service: ServiceView) -> (stable: StableAddress, owner: PlacedAddress)? {
        guard let address = stableAddress(of: service) else { return nil }
        let record = service.record
        let serving = service.instances.filter { $0.isServing && $0.state != .stopping }
        // If a migration has frozen the only instance, its node buffers the packets.
        let running = serving.filter { ![.prepared, .handedOver].contains($0.migrations.current?.phase) }
        var stable = StableAddress(address, targets: (running.isEmpty ? serving : running).compactMap(\.target))
        stable.holdsConnections =
            !service.isRemoving && record.blockers.lock == nil && service.bounds != .range(minimum: 0, maximum: 0)
        stable.reportsUse = service.maySleep
        var owner = PlacedAddress(
            address: address,
            node: NodeID(rawValue: ""),
            job: record.id,
            name: record.networkName
        )
        owner.owner = record.submitter
        owner.account = record.shareAccount
        owner.isIsolated = record.specification.isIsolated
        owner.loginPorts = record.loginPorts
        return (stable, owner)
    }
}

extension JobRecord {
    fileprivate var target: StableAddress.Target? {
        routedAddress.map { StableAddress.Target($0, ports: specification.service?.portAliases ?? []) }
    }
}
