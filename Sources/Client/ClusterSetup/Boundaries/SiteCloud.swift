package import ClusterFile
package import ClusterModel

/// Makes and removes what one site of one cluster has in a cloud.
///
/// Resources are found by their tags, so there is no state file. Every call can be repeated, also after it was cut off,
/// and returns when its work is done or a time limit has passed.
package protocol SiteCloud: Sendable {
    /// Throws if the options of a node or class are wrong, as far as that is known without contacting the cloud.
    func checkOptions() throws(SetupFailure)

    /// Lists what exists, and changes nothing.
    func inventory() async throws(SetupFailure) -> CloudInventory

    /// Makes the private network and its firewall, or brings them up to date with the file.
    func makeNetwork() async throws(SetupFailure)

    /// Creates a permanent node's machine or wakes it, and returns when it has its addresses.
    ///
    /// A site's first node is started before its others, which are started at once.
    func start(_ node: ClusterFile.Node) async throws(SetupFailure) -> CloudMachine

    /// Makes the images that the site's classes boot from, unless they exist.
    ///
    /// `install` installs the package on a machine that has just been started and never joins.
    func makeImages(install: @Sendable (Host) async throws(SetupFailure) -> Void) async throws(SetupFailure)

    /// The files with which the first node's agent calls this cloud as the provider that has the site's name.
    func providerFiles() async throws(SetupFailure) -> [HostFile]

    /// Installs what the provider's programs need on the first node, after the package and before those files.
    func installProvider(on host: Host) async throws(SetupFailure)

    /// All provider options of a class: its own, and those for the site's network and image.
    func options(for machineClass: ClusterFile.MachineClass) async throws(SetupFailure) -> [String: String]

    /// Shuts a permanent node's machine down, and keeps its disk and addresses.
    func suspend(_ node: ClusterFile.Node) async throws(SetupFailure)

    /// Removes all that ``inventory()`` lists, and nothing else.
    func destroy() async throws(SetupFailure)
}

/// What a site has in its cloud.
package struct CloudInventory: Sendable, Equatable {
    /// The machines of permanent nodes, also of those that the file no longer lists.
    package var machines: [CloudMachine] = []
    /// Everything else, including autoscaled machines, each as a few words such as `network vpc-0a1b`.
    package var others: [String] = []
    /// The names of all machines that are on, also of autoscaled ones.
    package var running: [String] = []

    package init(machines: [CloudMachine] = [], others: [String] = [], running: [String] = []) {
        self.machines = machines
        self.others = others
        self.running = running
    }
}

/// The machine of a permanent node in a cloud.
package struct CloudMachine: Sendable, Equatable {
    package var name: NodeID
    /// How ssh reaches it; nil unless it runs and has its addresses.
    package var host: Host?
    /// The IP address at which users and other sites reach it.
    package var publicAddress: String?

    package init(name: NodeID, host: Host? = nil, publicAddress: String? = nil) {
        self.name = name
        self.host = host
        self.publicAddress = publicAddress
    }
}
