package import ClusterFile
import ClusterModel
import LinuxSystem
import Providers

// The machines that are set up over ssh: those of permanent nodes, and those that images are made of.
extension ManagedSite {
    /// Starts or resumes a node's machine; the site's first gateway also gets the route to the other sites.
    package func start(_ node: ClusterFile.Node) async throws(SetupFailure) -> CloudMachine {
        let jump = isPublic(node) ? nil : try await entrance()
        guard isPublic(node) || jump != nil else {
            throw SetupFailure("the first machine of site \(site.name) does not run; run `godwit cluster resume`")
        }
        let (identity, machine) = try await start(node.name.rawValue, options: node.options, behind: jump)
        if let range = routedRange, node.name == site.nodes.first(where: { $0.role == .gateway })?.name {
            let network = try network()
            try await wait(for: "the route to \(node.name)", within: limits.request) {
                try await provider.route(range, through: identity, in: network)
            }
        }
        return machine
    }

    /// Shuts a node's machine down, and keeps its disk.
    package func suspend(_ node: ClusterFile.Node) async throws(SetupFailure) {
        _ = try await ownResources()
        for machine in try await machines(of: owner) where machine.identity.name == node.name.rawValue {
            try await suspend(machine.identity)
        }
    }

    func suspend(_ machine: MachineIdentity) async throws(SetupFailure) {
        try await wait(for: "the shutdown of \(machine.name)", within: limits.machine) { () -> Void? in
            let condition = try await provider.list(of: owner).first { $0.identity == machine }?.condition
            if condition == .running || condition == .reclaimed { try await provider.suspend(machine) }
            if case .failed(let why) = condition { throw SetupFailure("machine \(machine.name) has failed: \(why)") }
            return condition == .suspended || condition == nil ? () : nil
        }
    }

    /// The site's first machine, through which those without a public address are reached; nil unless it runs.
    func entrance() async throws(SetupFailure) -> Host? {
        let first = try await machines(of: owner).filter { $0.identity.name == site.nodes.first?.name.rawValue }
        return try await describe(first).first?.host
    }

    /// Finds the addresses of machines, and how ssh reaches those that have had their first login.
    func describe(_ machines: [ProviderMachine]) async throws(SetupFailure) -> [CloudMachine] {
        let first = site.nodes.first?.name.rawValue
        var found: [CloudMachine] = []
        var entrance: Host?
        for machine in machines.filter({ $0.identity.name == first }) + machines.filter({ $0.identity.name != first }) {
            let identity = machine.identity
            let addresses = try await wait(for: "the addresses of \(identity.name)", within: limits.request / 4) {
                [try await provider.addresses(of: identity)]
            }[0]
            var entry = CloudMachine(
                name: NodeID(rawValue: identity.name),
                publicAddress: addresses?.external?.description
            )
            let isDirect = site.nodes.contains { $0.name == entry.name && isPublic($0) }
            let isReachable = isDirect ? addresses?.external != nil : entrance != nil
            let isTrusted =
                !records.hostKeys(of: identity.token).isEmpty
                && !FileSystem.exists(records.firstHostKey(of: identity.token))
            if let addresses, machine.condition == .running, isReachable, isTrusted {
                entry.host = host(identity, at: addresses, behind: isDirect ? nil : entrance)
            }
            if identity.name == first { entrance = entry.host }
            found.append(entry)
        }
        return found
    }

    /// Creates or wakes a machine, and publishes it unless it is behind another.
    func start(
        _ name: String,
        options: [String: String],
        behind jump: Host?
    ) async throws(SetupFailure) -> (identity: MachineIdentity, machine: CloudMachine) {
        var launch = LaunchParameters(className: "permanent", options: try await placing(options))
        let listed = try await machines(of: owner).filter { $0.identity.name == name }
        guard listed.count <= 1 else {
            throw SetupFailure(
                "the cloud has \(listed.count) machines \(name) of this cluster; delete all but one there"
            )
        }
        let identity = if let machine = listed.first { machine.identity } else { try await create(name, launch) }
        launch.isResuming = true
        try await waitUntilRunning(identity, launch)
        records.forgetPendingToken(of: name)
        if jump == nil {
            let network = try network()
            try await wait(for: "the public address of \(name)", within: limits.machine) {
                try await provider.publish(identity, in: network)
            }
        }
        let addresses = try await wait(for: "the addresses of \(name)", within: limits.machine) {
            try await provider.addresses(of: identity).flatMap { jump != nil || $0.external != nil ? $0 : nil }
        }
        try await attempt {
            try await replaceFirstHostKey(of: identity, on: host(identity, at: addresses, behind: jump))
        }
        let machine = CloudMachine(
            name: NodeID(rawValue: name),
            host: host(identity, at: addresses, behind: jump),
            publicAddress: addresses.external?.description
        )
        return (identity, machine)
    }

    private func host(_ machine: MachineIdentity, at addresses: MachineAddresses, behind jump: Host?) -> Host {
        let address = jump == nil ? addresses.external ?? addresses.internal : addresses.internal
        var host = Host(
            name: NodeID(rawValue: machine.name),
            ssh: SSHDestination(user: "root", host: "\(address)", port: 22)
        )
        host.jump = jump.map { [$0] } ?? []
        host.hostKeys = records.hostKeys(of: machine.token)
        host.key = records.key
        return host
    }

    private func create(_ name: String, _ launch: LaunchParameters) async throws(SetupFailure) -> MachineIdentity {
        // An earlier run may have been cut off after its request, and the cloud does not list that machine yet.
        let pending = records.pendingToken(of: name)
        let token = try await attempt { try pending ?? records.makeToken(for: name) }
        let identity = MachineIdentity(clusterID: owner, name: name, token: token)
        var request = launch
        request.userData = try await attempt {
            let authorizedKey = try await records.makeKey(records.key)
            _ = try await records.makeKey(records.firstHostKey(of: token))
            let hostKey = try FileSystem.readText(records.firstHostKey(of: token))
            return CloudInit.text(name: name, authorizedKey: authorizedKey, hostKey: hostKey)
        }
        let refusal = try await wait(for: "machine \(name)", within: limits.request) { () -> [ProviderError] in
            do throws(ProviderError) { try await provider.start(identity, request) } catch {
                guard error.kind == .refused else { throw error }
                return [error]
            }
            return []
        }.first
        guard let refusal else { return identity }
        records.forget(name, token: token)
        // A cloud refuses the token of a machine that has been deleted since.
        guard pending != nil, records.pendingToken(of: name) == nil else {
            throw SetupFailure("machine \(name): \(refusal)")
        }
        return try await create(name, launch)
    }

    private func waitUntilRunning(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(SetupFailure) {
        try await wait(for: "the start of \(machine.name)", within: limits.machine) { () -> Void? in
            var condition = try await provider.list(of: owner).first { $0.identity == machine }?.condition
            if condition == nil { condition = try await provider.failedStarts(among: [machine]).first?.condition }
            switch condition {
            case .running, .reclaimed: return ()
            case .suspended: try await provider.start(machine, launch)
            case .stopping, nil: break
            case .failed(let why):
                // Only a machine that nobody has logged in to surely holds no data.
                guard FileSystem.exists(records.firstHostKey(of: machine.token)) else {
                    throw SetupFailure("machine \(machine.name) has failed: \(why). Repair or delete it in the cloud")
                }
                try await provider.destroy(machine)
                records.forget(machine.name, token: machine.token)
                throw SetupFailure("machine \(machine.name) has failed and was deleted: \(why)")
            }
            return nil
        }
    }

    /// Logs in with the host key of the user data, learns the machine's own keys, and removes the first one.
    ///
    /// Each step can be repeated, because the first key is deleted here last.
    private func replaceFirstHostKey(of machine: MachineIdentity, on target: Host) async throws {
        let path = records.firstHostKey(of: machine.token)
        var host = target
        guard FileSystem.exists(path) else {
            guard host.hostKeys.isEmpty else { return }
            throw SetupFailure(
                "\(records.folder) has no host key of machine \(machine.name); copy that folder from the computer that "
                    + "made the cluster"
            )
        }
        let firstKey = try await records.makeKey(path)
        if host.hostKeys.isEmpty {
            host.hostKeys = [firstKey]
            // A degraded cloud-init, which ends with status 2, has still made the keys.
            let script = "cloud-init status --wait >/dev/null 2>&1 || true\ncat /etc/ssh/ssh_host_*_key.pub"
            let output: String
            do { output = try await shell(script, host, limits.machine) } catch {
                throw SetupFailure(
                    "\(error)\ncheck that `allow` has this computer's address, and that the image has cloud-init; to "
                        + "use another image, first delete machine \(machine.name) in the cloud"
                )
            }
            host.hostKeys = output.split(separator: "\n").compactMap { line in
                line.prefixMatch(of: /[a-z][a-z0-9@.-]+ [A-Za-z0-9+\/]{16,}=*/).map { String($0.0) }
            }
            guard !host.hostKeys.isEmpty else {
                throw SetupFailure("machine \(machine.name) has no host key of its own")
            }
            try records.store(hostKeys: host.hostKeys, of: machine.token)
        }
        var either = host
        either.hostKeys.append(firstKey)
        let script = """
            rm -f \(CloudInit.firstHostKeyFiles.joined(separator: " "))
            systemctl try-reload-or-restart ssh.service 2>/dev/null || systemctl try-reload-or-restart sshd.service
            """
        _ = try await shell(script, either, limits.machine)
        _ = try await shell("true", host, limits.request)
        try FileSystem.removeAll(path)
    }
}
