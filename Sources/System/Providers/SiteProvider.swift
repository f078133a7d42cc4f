internal import ClusterModel

/// The autoscaler's provider at a site that `godwit cluster create` has made.
///
/// Its machines carry an owner that follows from the cluster file instead of the cluster's random one. So `godwit
/// cluster destroy` finds them even if the cluster no longer runs.
package struct SiteProvider: Provider {
    /// The keys that this adds to the file of a cloud provider.
    static let keys = ["owner", "site", "route"]

    let cloud: any CloudProvider
    private let network: CloudNetwork
    /// The addresses that the network routes to an autoscaled gateway.
    private let route: String?

    package init(_ cloud: any CloudProvider, network: CloudNetwork, route: String?) {
        self.cloud = cloud
        self.network = network
        self.route = route
    }

    /// Reads ``keys``; returns nil after reporting a problem to `reader`.
    init?(_ cloud: any CloudProvider, _ settings: DocumentMapping, reader: inout DocumentReader) {
        let owner = reader.text("owner", in: settings) ?? ""
        let site = reader.text("site", in: settings) ?? ""
        let route = reader.text("route", in: settings)
        guard isDNSLabel(owner), Self.machineOwner(owner).count <= 50, isDNSLabel(site),
            route.map({ IPv4Prefix($0) != nil }) ?? true
        else {
            reader.report("owner", in: settings, "owner, site and route are written by `godwit cluster create`; run it")
            return nil
        }
        self.init(cloud, network: CloudNetwork(owner: owner, name: site), route: route)
    }

    /// The owner of the autoscaled machines.
    ///
    /// It differs from that of the permanent machines, which the autoscaler would otherwise destroy as orphans.
    package static func machineOwner(_ owner: String) -> String { owner + "-pool" }

    private func atCloud(_ machine: MachineIdentity) -> MachineIdentity {
        MachineIdentity(clusterID: Self.machineOwner(network.owner), name: machine.name, token: machine.token)
    }

    private func inCluster(_ machines: [ProviderMachine], _ clusterID: String) -> [ProviderMachine] {
        machines.map {
            var machine = $0
            machine.identity.clusterID = clusterID
            return machine
        }
    }

    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
        try await cloud.start(atCloud(machine), launch)
        guard launch.isGateway, let route else { return }
        // The machine exists by now, so a refusal would not be true.
        do { try await cloud.route(route, through: atCloud(machine), in: network) } catch { throw error.asUncertain }
    }

    package func suspend(_ machine: MachineIdentity) async throws(ProviderError) {
        try await cloud.suspend(atCloud(machine))
    }

    package func destroy(_ machine: MachineIdentity) async throws(ProviderError) {
        try await cloud.destroy(atCloud(machine))
    }

    package func list(of clusterID: String) async throws(ProviderError) -> [ProviderMachine] {
        inCluster(try await cloud.list(of: Self.machineOwner(network.owner)), clusterID)
    }

    package func failedStarts(among machines: [MachineIdentity]) async throws(ProviderError) -> [ProviderMachine] {
        inCluster(try await cloud.failedStarts(among: machines.map(atCloud)), machines.first?.clusterID ?? "")
    }

    package func requireCompleteList() async throws(ProviderError) { try await cloud.requireCompleteList() }

    package var canList: Bool { cloud.canList }
}
