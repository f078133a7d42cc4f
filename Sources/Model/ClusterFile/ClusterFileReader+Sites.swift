import ClusterModel

extension ClusterFileReader {
    private static let emptyAllow = "needs a network that includes your own address"

    mutating func sites(_ root: DocumentMapping) -> [ClusterFile.Site] {
        let settings = settings(in: root)
        let entries = entries("sites", in: root)
        if entries.isEmpty, values.problems.last?.path != "sites" {
            report("sites", in: root, "needs a site, such as [{name: main, nodes: [root@node1]}]")
        }
        if entries.count > 64 { report("sites", in: root, "has more than 64 sites") }
        var sites: [ClusterFile.Site] = []
        for (index, entry) in entries.prefix(64).enumerated() {
            guard let keys = values.mapping(entry.node, path: entry.path) else { continue }
            let site = site(keys, index: index, isAlone: entries.count == 1, settings: settings)
            if let own = site.cloud.flatMap({ IPPrefix($0.network) }),
                let other = sites.first(where: { $0.cloud.flatMap { IPPrefix($0.network) }?.overlaps(own) == true })
            {
                report("cloud", in: keys, "its network \(own) overlaps that of site \(other.name); name another")
            }
            sites.append(site)
        }
        let nodes = sites.flatMap(\.nodes).map(\.name.rawValue)
        for machineClass in sites.flatMap(\.classes) {
            let prefix = machineClass.name + "-"
            guard let node = nodes.first(where: { $0.hasPrefix(prefix) && Int($0.dropFirst(prefix.count)) != nil })
            else { continue }
            report("sites", in: root, "the class \(machineClass.name) would name a machine \(node); rename that node")
        }
        return sites
    }

    private mutating func site(
        _ keys: DocumentMapping,
        index: Int,
        isAlone: Bool,
        settings: [String: String]
    ) -> ClusterFile.Site {
        var site = ClusterFile.Site(name: SiteID(rawValue: ownName(of: "site", in: keys) ?? ""))
        site.cloud = mapping("cloud", in: keys).map { cloud($0, index: index) }
        // Other keys count as missing when they are empty, but the default of this one admits everybody.
        if case .mapping(let pairs)? = keys["cloud"]?.content,
            let (key, _) = pairs.first(where: { $0.key.text == "allow" && $0.value.isNull })
        {
            values.report(key.position, keys.path("cloud.allow"), Self.emptyAllow)
        }
        let nodeEntries = entries("nodes", in: keys)
        let nodes = nodeEntries.compactMap { node($0, at: site, settings: settings) }
        site.nodes = nodes.map(\.node)
        if let first = nodes.first, !first.hasRole, !isAlone || site.cloud != nil,
            !site.nodes.contains(where: { $0.role == .gateway })
        {
            // The author asked for a node, so it runs jobs although it is the gateway.
            site.nodes[0].role = .gateway
            site.nodes[0].settings.merge(["limits.schedulesJobs": "true"]) { own, _ in own }
        }
        let classEntries = entries("classes", in: keys)
        site.classes = classEntries.compactMap { machineClass($0, at: site) }
        if keys["cloud"] == nil, !classEntries.isEmpty {
            report("classes", in: keys, "only a site with `cloud` has classes; use `godwit scale set` for others")
        }
        if nodeEntries.isEmpty, index == 0 || keys["cloud"] == nil {
            report("nodes", in: keys, index == 0 ? "the first site needs a node" : "the site needs a node")
        } else if nodeEntries.isEmpty, !site.classes.contains(where: { $0.role == .gateway }) {
            report("nodes", in: keys, "the site needs a node, or a class with role: gateway")
        }
        return site
    }

    private mutating func cloud(_ keys: DocumentMapping, index: Int) -> ClusterFile.Cloud {
        require("provider", in: keys, example: "{kind: ec2, region: eu-central-1}")
        // The provider checks its own keys, but some do so only when they are first called.
        for (_, entry) in pairs("provider", in: keys) { reportEmptyTexts(in: entry) }
        let network = value("network", in: keys, "an IPv4 network from /8 to /28, such as 10.40.0.0/16") {
            IPv4Prefix($0).flatMap { $0 == $0.network && (8...28).contains($0.length) ? $0.description : nil }
        }
        var cloud = ClusterFile.Cloud(
            provider: keys["provider"] ?? DocumentNode(content: .mapping([]), position: keys.position),
            network: network ?? "10.\(64 + index).0.0/20"
        )
        if keys["allow"] != nil {
            let entries = entries("allow", in: keys)
            if entries.isEmpty { report("allow", in: keys, Self.emptyAllow) }
            cloud.allowed = entries.compactMap { entry in
                value(entry, "an IPv4 network such as 192.0.2.0/24") {
                    IPPrefix($0).flatMap { $0.address.isIPv6 ? nil : $0.network.description }
                }
            }
        }
        cloud.options = texts("options", in: keys)
        cloud.makesGoldenImage = flag("goldenImage", in: keys) ?? true
        return cloud
    }

    /// Reports the values that a converted template has left to fill in.
    private mutating func reportEmptyTexts(in entry: Entry) {
        switch entry.node.content {
        case .scalar("", true):
            values.report(entry.node.position, entry.path, "is empty; fill it in, or remove the key")
        case .mapping(let pairs):
            for (key, value) in pairs { reportEmptyTexts(in: (value, "\(entry.path).\(key.text)")) }
        case .scalar, .sequence: break
        }
    }

    private mutating func node(
        _ entry: Entry,
        at site: ClusterFile.Site,
        settings: [String: String]
    ) -> (node: ClusterFile.Node, hasRole: Bool)? {
        var entry = entry
        if case .scalar = entry.node.content {
            let key = DocumentKey(text: site.cloud == nil ? "ssh" : "name", position: entry.node.position)
            entry.node.content = .mapping([(key, entry.node)])
        }
        guard let keys = values.mapping(entry.node, path: entry.path) else { return nil }
        let ssh = value("ssh", in: keys, "[USER@]HOST[:PORT]") { SSHDestination($0) }
        if site.cloud == nil {
            require("ssh", in: keys, example: "root@node1.example.org")
            if keys["options"] != nil { report("options", in: keys, "is only for a site with `cloud`; remove it") }
        } else {
            for key in ["ssh", "hostKey"] where keys[key] != nil {
                report(key, in: keys, "the cloud makes this machine; put existing ones into a site of their own")
            }
        }
        if let ssh { claim("\(ssh.host.lowercased()):\(ssh.port ?? 22)", of: "machine", at: entry) }
        guard let name = nodeName(keys, ssh: ssh, isInCloud: site.cloud != nil, at: entry) else { return nil }
        var node = ClusterFile.Node(name: NodeID(rawValue: name), site: site.name)
        if node.name.owner != nil { report("name", in: keys, "only nodes that users own have -- in their name") }
        let role = role(in: keys)
        node.role = role ?? .worker
        node.ssh = ssh
        node.hostKey = value("hostKey", in: keys, "a public key such as ssh-ed25519 AAAA...") {
            $0.prefixMatch(of: /[a-z][a-z0-9@.-]+ [A-Za-z0-9+\/]{16,}=*/).map { String($0.0) }
        }
        node.address = value("address", in: keys, "HOST[:PORT]") {
            SSHDestination($0).flatMap { $0.user == nil ? $0.description : nil }
        }
        node.labels = texts("labels", in: keys)
        node.settings = settings.merging(self.settings(in: keys)) { $1 }
        if node.port == 0 { report("settings", in: keys, "other nodes need a fixed listen.port; do not write 0") }
        node.options = (site.cloud?.options ?? [:]).merging(texts("options", in: keys)) { $1 }
        if node.options["spot"]?.lowercased() == "true" {
            report("options", in: keys, "the cloud deletes a spot machine with its data; give `spot` only to classes")
        }
        node.price = self.entry("price", in: keys).flatMap { values.number($0.node, path: $0.path, in: 0...1e9) }
        return (node, role != nil)
    }

    /// A node's `name`, which for an existing machine defaults to the first part of its host name.
    private mutating func nodeName(
        _ keys: DocumentMapping,
        ssh: SSHDestination?,
        isInCloud: Bool,
        at entry: Entry
    ) -> String? {
        if isInCloud || keys["name"] != nil { return ownName(of: "node", in: keys) }
        guard let host = ssh?.host.lowercased() else { return nil }
        let name =
            IPv4Address(host) == nil ? String(host.prefix { $0 != "." }) : "node-" + host.replacing(".", with: "-")
        guard isDNSLabel(name) else {
            report("name", in: keys, "\(quoted(host)) cannot name a node; write {name: NAME, ssh: ...}")
            return nil
        }
        claim(name, of: "node", at: entry)
        return name
    }

    private mutating func role(in keys: DocumentMapping) -> NodeRole? {
        entry("role", in: keys).flatMap { values.choice($0.node, path: $0.path, of: NodeRole.self) }
    }

    private mutating func machineClass(_ entry: Entry, at site: ClusterFile.Site) -> ClusterFile.MachineClass? {
        guard let keys = values.mapping(entry.node, path: entry.path) else { return nil }
        let name = ownName(of: "class", in: keys, limit: 50)
        for (key, example) in [("cpus", "4"), ("memory", "15GiB"), ("maximum", "10")] {
            require(key, in: keys, example: example)
        }
        var result = ClusterFile.MachineClass(name: name ?? "", site: site.name)
        result.role = role(in: keys) ?? .worker
        result.options = (site.cloud?.options ?? [:]).merging(texts("options", in: keys)) { $1 }
        result.labels = texts("labels", in: keys)
        let arguments = arguments(CommandKey.machineClass, in: keys)
        func number(_ option: String) -> Double? {
            arguments.first { $0.hasPrefix("--\(option)=") }.flatMap { Double($0.dropFirst(option.count + 3)) }
        }
        result.minimum = Int(number("minimum") ?? 0)
        result.maximum = Int(number("maximum") ?? 0)
        let forSpareCPUs = ((number("spare-cpus") ?? 0) / (number("cpus") ?? 1)).rounded(.up)
        result.idleCount = min(result.maximum, max(result.minimum, Int(max(number("spare") ?? 0, forSpareCPUs))))
        result.price = number("price")
        result.dayBudget = number("day-budget")
        result.monthBudget = number("month-budget")
        // What a class costs must follow from the file alone, so these do not keep an earlier value.
        let unset = ["minimum", "spare", "spare-cpus"].filter { number($0) == nil }
        result.arguments = arguments + unset.map { "--\($0)=0" }
        if result.maximum > 1000 { report("maximum", in: keys, "a class has at most 1000 machines") }
        if number("maximum") != nil, result.minimum > result.maximum {
            report("minimum", in: keys, "is above the maximum, \(result.maximum)")
        }
        if result.price ?? 0 == 0, result.dayBudget != nil || result.monthBudget != nil {
            report("price", in: keys, "a budget needs the price of one machine for an hour")
        }
        return name == nil ? nil : result
    }
}
