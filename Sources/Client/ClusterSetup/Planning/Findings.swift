import ClusterFile
import ClusterModel
import ControlMessages

/// What has been found of a cluster; the planner takes whatever is missing here for absent.
struct Findings: Sendable {
    var inventories: [SiteID: CloudInventory] = [:]
    /// The sites whose cloud could not be asked, with the reason.
    var silentClouds: [SiteID: String] = [:]
    var facts: [NodeID: HostFacts] = [:]
    /// The machines that could not be asked, with the reason.
    var silentHosts: [NodeID: String] = [:]
    var cluster = ClusterAnswers()

    func machine(of node: ClusterFile.Node) -> CloudMachine? {
        inventories[node.site]?.machines.first { $0.name == node.name }
    }

    /// Nil for a machine in a cloud that does not run.
    func host(of node: ClusterFile.Node) -> Host? {
        guard let ssh = node.ssh else { return machine(of: node)?.host }
        var host = Host(name: node.name, ssh: ssh)
        host.hostKeys = node.hostKey.map { [$0] } ?? []
        return host
    }

    func identity(of node: ClusterFile.Node) -> HostFacts.Identity? { facts[node.name]?.identity }

    func member(_ name: NodeID) -> WireClusterMember? { cluster.members.first { $0.node == name.rawValue } }

    /// Where users and other sites reach a node's agent; nil if it has only a private address in a cloud.
    func outerAddress(of node: ClusterFile.Node) -> SSHDestination? {
        if let own = node.address.flatMap({ SSHDestination($0) }) {
            return SSHDestination(host: own.host, port: own.port ?? node.port)
        }
        return (node.ssh?.host ?? machine(of: node)?.publicAddress).map { SSHDestination(host: $0, port: node.port) }
    }

    /// Up to eight `HOST:PORT` at which somebody outside their site may reach these nodes.
    ///
    /// The host of `ssh` may be an alias, so the addresses within the site follow.
    func contacts(of nodes: [ClusterFile.Node]) -> [String] {
        let outer = nodes.compactMap { outerAddress(of: $0)?.description }.prefix(5)
        let inner = nodes.filter { $0.ssh != nil && $0.address == nil }.compactMap { member($0.name)?.address }
        return Array((outer + inner.filter { !outer.contains($0) }).prefix(8))
    }
}

/// What a running cluster says about itself.
struct ClusterAnswers: Sendable {
    /// Those that have not left; empty if the cluster was not asked.
    var members: [WireClusterMember] = []
    var shares = WireSharesReply()
    var logins = WireAccessLoginReply()
    var volumes = WireVolumeListReply()
    var scaling = WireScaleReply()
    var network = WireNetworkReply()

    /// The reservation that keeps all nodes free of jobs, and thereby marks a cluster as suspended.
    static let suspension = "cluster-suspended"

    var isSuspended: Bool { shares.reservations.contains { $0.name == Self.suspension } }

    /// The autoscaled machines that cost money, apart from those that users own.
    var billedMachines: [WireMachine] {
        scaling.machines.filter {
            $0.power != "off" && $0.power != "suspended" && NodeID(rawValue: $0.name).owner == nil
        }
    }
}
