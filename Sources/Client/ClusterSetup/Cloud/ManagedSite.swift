package import ClusterFile
import ClusterModel
import LinuxSystem
package import Providers
import Synchronization

/// Returns the cloud of a site, without contacting it.
///
/// - Throws: `DocumentProblems` for the site's `provider`, or ``SetupFailure``.
package func siteCloud(
    for site: ClusterFile.Site,
    of file: ClusterFile,
    environment: [String: String]
) throws -> any SiteCloud {
    guard let cloud = site.cloud else { throw SetupFailure("site \(site.name) has no cloud") }
    let records = try CloudRecords(of: file.name, environment: environment)
    let settings = ProviderSettings(cloud.provider, of: site.name, folder: file.folder, environment: environment)
    let provider = try settings.provider(folder: "\(records.folder)/providers/\(site.name)")
    if !site.classes.isEmpty { try settings.requireUsableOnNodes() }
    return try ManagedSite(site, of: file, provider: provider, folder: records.folder, environment: environment) {
        script,
        host,
        waiting in
        // A connection of its own, because a machine's host key changes between scripts.
        let connections = SSHConnections(file.ssh, environment: environment)
        do throws(SetupFailure) {
            let output = try await connections.run(script: script, on: host, waiting: waiting)
            await connections.close()
            return output
        } catch {
            await connections.close()
            throw error
        }
    }
}

/// One site of a cluster file in its cloud.
///
/// Everything carries an owner that follows from the cluster's name, so it is found from any computer. The network's
/// name ends with the ID in ``CloudRecords``. It is made first and removed last, so nothing of another cluster with the
/// same name is ever changed.
package final class ManagedSite: SiteCloud {
    /// Runs a script as root, after waiting this long for the machine to accept the login; returns its output.
    package typealias Shell = @Sendable (_ script: String, Host, _ waiting: Duration) async throws -> String

    /// How long the steps may take.
    package struct Limits: Sendable {
        /// The time between two looks at the cloud.
        package var interval = Duration.seconds(2)
        /// For a request that fails for a passing reason, or a resource that is still in use.
        package var request = Duration.seconds(120)
        /// For a machine to start, accept a login, stop or go.
        package var machine = Duration.seconds(600)
        /// For an image to become usable.
        package var image = Duration.seconds(2400)

        package init() {}
    }

    let site: ClusterFile.Site
    let cloud: ClusterFile.Cloud
    let file: ClusterFile
    let provider: any CloudProvider
    let records: CloudRecords
    let shell: Shell
    let limits: Limits
    /// The owner of the permanent machines and of all resources.
    let owner: String
    private let environment: [String: String]
    /// The options that put a machine into the network, once this run has made it.
    private let placement = Mutex<[String: String]?>(nil)

    /// Creates the site with its records in `folder`; throws if its classes could not get the package.
    package init(
        _ site: ClusterFile.Site,
        of file: ClusterFile,
        provider: any CloudProvider,
        folder: String,
        environment: [String: String] = [:],
        limits: Limits = Limits(),
        shell: @escaping Shell
    ) throws(SetupFailure) {
        guard let cloud = site.cloud else { throw SetupFailure("site \(site.name) has no cloud") }
        if case .file = file.package, !cloud.makesGoldenImage, !site.classes.isEmpty {
            throw SetupFailure(
                "the classes of site \(site.name) cannot fetch a package from this computer; remove `goldenImage: "
                    + "false`, or give `package` as a URL"
            )
        }
        self.site = site
        self.cloud = cloud
        self.file = file
        self.provider = provider
        self.environment = environment
        self.limits = limits
        self.shell = shell
        records = CloudRecords(folder: folder)
        // The hash tells long names apart, and `lab-pool` from the autoscaled machines of `lab`.
        owner = "\(file.name.rawValue.prefix(30))-\(Self.digits(of: file.name.rawValue, count: 8))"
    }

    package func checkOptions() throws(SetupFailure) {
        let all =
            site.nodes.map { ("node \($0.name)", $0.options) } + site.classes.map { ("class \($0.name)", $0.options) }
        var failures: [SetupFailure] = []
        for (subject, options) in all {
            do { try provider.check(options: options) } catch {
                failures.append(SetupFailure("the options of \(subject): \(error)"))
            }
        }
        try SetupFailure.throwIfAny(failures)
    }

    package func inventory() async throws(SetupFailure) -> CloudInventory {
        let resources = try await ownResources()
        var inventory = CloudInventory()
        // Sites can share a cloud account, and each then lists only what is not another's.
        let others = file.sites.filter { $0.name != site.name }
        let foreign = Set(others.flatMap { $0.nodes.map(\.name.rawValue) })
        func isOfOtherSite(_ name: String) -> Bool {
            foreign.contains(name)
                || others.contains { other in
                    name.hasPrefix(Self.imagePrefix(of: other.name))
                        || name.hasPrefix(Self.networkName(of: other.name, id: records.id ?? ""))
                        || other.classes.contains { name.wholeMatch(of: /(.+)-[0-9]+/)?.1 == $0.name[...] }
                }
        }
        let machines = try await machines(of: owner).filter { !isOfOtherSite($0.identity.name) }
        let builders = machines.filter { $0.identity.name.hasPrefix(Self.imagePrefix(of: site.name)) }
        inventory.machines = try await describe(machines.filter { !builders.contains($0) })
        let pool = try await self.machines(of: SiteProvider.machineOwner(owner))
            .filter { !isOfOtherSite($0.identity.name) }
        inventory.others =
            (builders + pool).map { "machine \($0.identity.name)" }
            + resources.filter { !isOfOtherSite($0.name) }.map(\.description)
        inventory.running = (machines + pool).filter { $0.condition == .running }.map(\.identity.name)
        return inventory
    }

    package func makeNetwork() async throws(SetupFailure) { _ = try await networkOptions() }

    package func providerFiles() async throws(SetupFailure) -> [HostFile] {
        guard !site.classes.isEmpty else { return [] }
        var additions = ["owner": owner, "site": try network().name]
        additions["route"] = routedRange
        return try settings.nodeFiles(adding: additions)
    }

    package func installProvider(on host: Host) async throws(SetupFailure) {
        guard !site.classes.isEmpty, let script = settings.installScript else { return }
        _ = try await attempt { try await shell(script, host, .zero) }
    }

    private var settings: ProviderSettings {
        ProviderSettings(cloud.provider, of: site.name, folder: file.folder, environment: environment)
    }

    // MARK: The network

    static func digits(of text: String, count: Int) -> String {
        String(hexDigits(stableHash(text), count: 16).suffix(count))
    }

    private static func networkName(of site: SiteID, id: String) -> String {
        let name = site.rawValue
        return (name.count > 24 ? "\(name.prefix(20))\(digits(of: name, count: 4))" : name) + "-" + id
    }

    func network() throws(SetupFailure) -> CloudNetwork {
        let id: String
        do { id = try records.makeID() } catch { throw SetupFailure("\(error)") }
        return CloudNetwork(
            owner: owner,
            name: Self.networkName(of: site.name, id: id),
            subnet: cloud.network,
            openPorts: openPorts
        )
    }

    /// Adds the options that put a machine into the network.
    func placing(_ options: [String: String]) async throws(SetupFailure) -> [String: String] {
        var result = options
        for (key, value) in try await networkOptions() {
            result[key] = key == "securityGroups" ? options[key].map { "\(value),\($0)" } ?? value : value
        }
        return result
    }

    /// Makes the network once in a run, and returns the options that put a machine into it.
    private func networkOptions() async throws(SetupFailure) -> [String: String] {
        if let known = placement.withLock({ $0 }) { return known }
        let marker: String = records.networkMarker(of: site.name)
        let resources: [CloudResource] = try await ownResources()
        let network: CloudNetwork = try network()
        if FileSystem.exists(marker), !resources.contains(where: { $0.kind == .network && $0.name == network.name }) {
            throw SetupFailure(
                "site \(site.name) was created earlier, but its network is not in its cloud any more. If you have "
                    + "changed its region or account, its machines in the old one still cost money: change that back, "
                    + "or delete them there. To create the site anew, delete \(marker)"
            )
        }
        let options = try await wait(for: "the network", within: limits.request) {
            try await provider.createNetwork(network, options: cloud.options)
        }
        bestEffort("record a site's network") { try FileSystem.writeAtomically("", to: marker, mode: 0o600) }
        placement.withLock { $0 = options }
        return options
    }

    /// Whether a node gets a public address.
    func isPublic(_ node: ClusterFile.Node) -> Bool {
        node.name == site.nodes.first?.name || node.role == .gateway || node.name == file.web?.node
    }

    /// The cluster network's addresses, which the cloud routes to the site's gateway.
    var routedRange: String? {
        file.network.map { options in
            options.first { $0.hasPrefix("--range=") }.map { String($0.dropFirst("--range=".count)) } ?? "10.208.0.0/12"
        }
    }

    private var openPorts: [CloudNetwork.OpenPort] {
        let everybody = ["0.0.0.0/0"]
        // The gateways of another cloud have addresses that are not known in advance.
        let agents = file.sites.contains { $0.name != site.name && $0.cloud != nil } ? everybody : cloud.allowed
        var ports: Set<CloudNetwork.OpenPort> = []
        func open(_ port: Int?, _ transport: CloudNetwork.OpenPort.Transport = .tcp, to sources: [String]) {
            guard let port, port > 0 else { return }
            ports.formUnion(sources.map { CloudNetwork.OpenPort(transport: transport, port: port, source: $0) })
        }
        open(22, to: cloud.allowed)
        for node in site.nodes where isPublic(node) {
            func port(_ key: String) -> Int? { node.settings[key].flatMap { Int($0) } }
            open(node.port, to: agents)
            open(port("listen.secondPort"), to: agents)
            if file.network != nil { open(port("listen.tunnelPort") ?? 7421, .udp, to: agents) }
            for key in ["ingress.http", "ingress.https"] { open(port(key), to: everybody) }
            guard let web = file.web, web.node == node.name, web.certificate != .none else { continue }
            open(web.port, to: everybody)
            if case .acme = web.certificate { open(80, to: everybody) }
        }
        return ports.sorted { $0.description < $1.description }
    }

    // MARK: Asking the cloud

    /// Lists the resources, and throws if they are those of another cluster with this name.
    func ownResources() async throws(SetupFailure) -> [CloudResource] {
        let resources = try await wait(for: "the list of resources", within: limits.request / 4) {
            try await provider.resources(of: owner)
        }
        let ids = resources.filter { $0.kind == .network }.map { String($0.name.suffix(8)) }
        guard let other = ids.first(where: { $0 != records.id }) else { return resources }
        throw SetupFailure(
            "this cloud has a cluster \(file.name) with the ID \(other), which was made from another computer or Unix "
                + "user. If it is somebody else's, choose another name. If it is yours, copy \(records.folder) from "
                + "there; if that is lost, write the ID into \(records.idFile), and `godwit cluster destroy` removes it"
        )
    }

    func machines(of owner: String) async throws(SetupFailure) -> [ProviderMachine] {
        try await wait(for: "the list of machines", within: limits.request / 4) {
            // A machine that is missing from the list would be made a second time, or be left behind.
            try await provider.requireCompleteList()
            // Without a token, a machine is not marked as this cluster's.
            return try await provider.list(of: owner).filter { !$0.identity.token.isEmpty }
                .sorted { $0.identity.name < $1.identity.name }
        }
    }

    /// Repeats `body` while it returns nil or the provider's answer is uncertain.
    @discardableResult
    func wait<Value>(
        for subject: String,
        within limit: Duration,
        _ body: () async throws -> Value?
    ) async throws(SetupFailure) -> Value {
        let deadline = ContinuousClock.now + limit
        while true {
            var cause = "run the command again"
            do {
                if let value = try await body() { return value }
            } catch let error as ProviderError where error.kind == .uncertain {
                cause = error.description
            } catch {
                throw error as? SetupFailure ?? SetupFailure("\(error)")
            }
            guard ContinuousClock.now < deadline else {
                throw SetupFailure("gave up on \(subject) after \(limit.text): \(cause)")
            }
            try await attempt { try await Task.sleep(for: limits.interval) }
        }
    }

    /// Turns any error into a ``SetupFailure``.
    func attempt<Value>(_ body: () async throws -> Value) async throws(SetupFailure) -> Value {
        do { return try await body() } catch { throw error as? SetupFailure ?? SetupFailure("\(error)") }
    }
}
