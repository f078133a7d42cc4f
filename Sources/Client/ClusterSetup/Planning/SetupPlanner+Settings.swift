import ClusterFile
import ClusterModel
import ControlMessages

extension SetupPlanner {
    /// Everything that is set through the running cluster, and the web server.
    ///
    /// What the file lists in full, such as an account's members, becomes exactly that. No whole object is removed.
    func settings() -> SetupPlan {
        var plan = SetupPlan()
        if let options = file.network, !found.cluster.network.enabled || !options.isEmpty {
            plan.then(.command(["network", "enable"] + options), "enable the cluster network")
        }
        for node in file.nodes where !node.labels.isEmpty {
            let labels = node.labels.map { "\($0.key)=\($0.value)" }.sorted()
            plan.then(.command(["node", "label", node.name.rawValue] + labels), "label \(node.name)")
        }
        let steps = file.accounts.map(step) + file.storages.flatMap(steps) + file.logins.flatMap(steps)
        for step in steps + file.workspaces.map(step) + classes() { plan.then([step]) }
        for backup in file.backups { plan.then([step(for: backup)]) }
        if found.cluster.isSuspended { plan = plan + reopening() }
        if let web = file.web { plan.then(.serveWeb(web), "serve the web page on \(web.node)") }
        plan.notes = advice() + leftovers()
        return plan
    }

    private func verb(_ exists: Bool) -> String { exists ? "update" : "create" }

    /// Whether logins add members to an account, which then cannot be told from those that the file has added.
    private func isMapped(_ account: ClusterFile.Account) -> Bool {
        file.logins.flatMap(\.admissions).contains { $0.account == account.name }
            || found.cluster.logins.providers.flatMap(\.mappings).contains { $0.account == account.name }
    }

    private func step(for account: ClusterFile.Account) -> SetupStep {
        let existing = found.cluster.shares.accounts.first { $0.name == account.name }
        let present = existing?.members ?? []
        let added = (account.members ?? []).filter { !present.contains($0) }
        let removed = isMapped(account) ? [] : present.filter { account.members?.contains($0) == false }
        let changes = added.map { "--add-member=\($0)" } + removed.map { "--remove-member=\($0)" }
        return SetupStep(
            .command(["account", "set", account.name] + account.arguments + changes),
            "\(verb(existing != nil)) the account \(account.name)" + (added.isEmpty ? "" : ", add \(listed(added))")
                + (removed.isEmpty ? "" : ", remove \(listed(removed))")
        )
    }

    private func steps(for storage: ClusterFile.Storage) -> [SetupStep] {
        var steps: [SetupStep] = []
        let place: [String]
        switch storage.place {
        case .node(let node):
            steps = [SetupStep(.makeFolder(storage.path, on: node), "provide the folder \(storage.path) on \(node)")]
            place = [storage.path, "--node=\(node)"]
        // The folder is not made here: on a node that lacks the mount, it would hide that.
        case .site(let site): place = [storage.path, "--site=\(site)"]
        case .exported(let server, let site):
            let nodes = file.nodes.filter { $0.site == site }.map(\.name)
            let clients = nodes.filter { $0 != server }
            let summary = "export \(storage.path) from \(server) to the nodes of \(site)"
            steps = [SetupStep(.shareFolder(storage.path, server: server, clients: clients), summary)]
            // Other machines of the site lack the mount, so they must neither get such jobs nor be started for them.
            let label = "storage-\(storage.name)=yes"
            steps += nodes.map { SetupStep(.command(["node", "label", $0.rawValue, label]), "label \($0) \(label)") }
            // Jobs avoid a node on which this folder below the mount point is missing.
            place = [storage.path + "/volumes", "--site=\(site)", "--label=\(label)"]
        }
        let exists = found.cluster.volumes.storages.contains { $0.name == storage.name }
        let command = ["volume", "storage", "set", storage.name] + place + storage.arguments
        return steps + [SetupStep(.command(command), "\(verb(exists)) the storage \(storage.name)")]
    }

    private func steps(for login: ClusterFile.Login) -> [SetupStep] {
        let existing = found.cluster.logins.providers.first { $0.client.name == login.name }
        var steps: [SetupStep] = []
        var set = ["access", "login", "set", login.name] + login.arguments
        if let path = login.clientSecretFile {
            let secret = "login-\(login.name)"
            steps = [SetupStep(.command(["secret", "set", secret], input: path), "store the secret \(secret)")]
            set.append("--client-secret=\(secret)")
        }
        if login.caFile != nil { set.append("--ca-file=/dev/stdin") }
        let summary = "\(verb(existing != nil)) the login provider \(login.name)"
        steps.append(SetupStep(.command(set, input: login.caFile), summary))
        for admission in login.admissions {
            let map =
                ["access", "login", "map", login.name] + (admission.group.map { [$0] } ?? []) + admission.arguments
            steps.append(SetupStep(.command(map), "admit \(admission.name) at \(login.name)"))
        }
        for group in (existing?.mappings ?? []).map(\.group)
        where !login.admissions.contains(where: { $0.name == group }) {
            let unmap = ["access", "login", "unmap", login.name, "--", group]
            steps.append(SetupStep(.command(unmap), "no longer admit \(group) at \(login.name)"))
        }
        return steps
    }

    private func step(for workspace: ClusterFile.Workspace) -> SetupStep {
        let set = ["workspace", "template", "apply"]
        return switch workspace {
        case .packaged(let name):
            SetupStep(.command(set + ["/usr/share/godwit/workspaces/\(name).yaml"]), "offer the workspace \(name)")
        case .file(let path): SetupStep(.command(set + ["-"], input: path), "offer the workspace of \(path)")
        }
    }

    private func step(for backup: ClusterFile.Backup) -> SetupStep {
        var command = ["cluster", "backup", "--to=\(backup.destination)", "--detach"]
        if let site = backup.site { command.append("--site=\(site)") }
        if backup.credentialsFile != nil { command.append("--credentials-file=/dev/stdin") }
        return SetupStep(.command(command, input: backup.credentialsFile), "back up daily to \(backup.destination)")
    }

    /// Gateways come first, because a site's workers need them.
    func classes() -> [SetupStep] {
        (file.classes.filter { $0.role == .gateway } + file.classes.filter { $0.role != .gateway }).map { entry in
            let exists = found.cluster.scaling.classes.contains { $0.name == entry.name }
            let range = "\(entry.minimum) to \(entry.maximum) machines"
            return SetupStep(.setClass(entry), "\(verb(exists)) the class \(entry.name) at \(entry.site): \(range)")
        }
    }

    /// The command that sets a class; `options` are known only when its site's network and image exist.
    func command(for entry: ClusterFile.MachineClass, options: [String: String]) -> [String] {
        let existing = found.cluster.scaling.classes.first { $0.name == entry.name }
        func replacing(_ old: [String: String]?, with new: [String: String], _ option: String) -> [String] {
            new.map { "--\(option)=\($0.key)=\($0.value)" }.sorted()
                + (old ?? [:]).keys.filter { new[$0] == nil }.map { "--remove-\(option)=\($0)" }.sorted()
        }
        var command = ["scale", "set", entry.name, "--provider=\(entry.site)", "--site=\(entry.site)"]
        command += ["--via=\(file.firstNode.name)"] + entry.arguments
        command += replacing(existing?.options, with: options, "option")
        command += replacing(existing?.labels, with: entry.labels, "label")
        if !file.currency.isEmpty { command.append("--currency=\(file.currency)") }
        if entry.role == .gateway {
            let doors = found.contacts(of: Self.entrances(of: file.sites[0]))
            command += ["--gateway", "--join=\(doors.joined(separator: ","))"]
        }
        return command
    }

    /// Lets jobs run again after a suspension; the mark goes last, so that an interrupted run can be repeated.
    func reopening() -> SetupPlan {
        var plan = SetupPlan()
        if !found.cluster.scaling.classes.isEmpty { plan.then(.command(["scale", "resume"]), "resume autoscaling") }
        plan.then(.command(["queue", "unreserve", ClusterAnswers.suspension]), "let jobs run again")
        return plan
    }

    /// The configuration of the web server, without its files; nil while its address is not known.
    func webSetup(_ web: ClusterFile.Web) -> (url: String, setup: WebSetup)? {
        guard let node = file.nodes.first(where: { $0.name == web.node }) else { return nil }
        let own = found.outerAddress(of: node).map {
            "https://\($0.bracketedHost)" + (web.port == 443 ? "" : ":\(web.port)")
        }
        guard let url = web.url ?? own else { return nil }
        let near = [node] + file.nodes.filter { $0.site == node.site && $0.name != node.name }.prefix(2)
        let listen = web.certificate == .none ? "127.0.0.1" : "0.0.0.0"
        var setup = WebSetup(
            arguments: ["--url=\(url)", "--listen=\(listen):\(web.port)"]
                + near.compactMap { found.member($0.name) }.map { "--agent=\($0.address)" }
        )
        if let domain = web.workspaceDomain { setup.arguments.append("--workspace-domain=\(domain)") }
        switch web.certificate {
        case .acme(let server, let email):
            setup.arguments += ["--acme=\(server)", "--acme-email=\(email)"]
            setup.usesACME = true
        case .selfSigned: setup.selfSignedName = URLParts(url).flatMap { SSHDestination(String($0.authority)) }?.host
        case .files, .none: break
        }
        return (url, setup)
    }

    /// Choices in the file whose effect may surprise.
    private func advice() -> [String] {
        var notes: [String] = []
        let homes = file.storages.first(where: \.hasHomes)
        // `godwitd init` puts the homes on the first node, if that takes jobs.
        let first = file.firstNode
        let hasOwnHomes = first.settings["limits.schedulesJobs"].map { $0 == "true" } ?? (first.role == .worker)
        if !file.workspaces.isEmpty, homes == nil, !hasOwnHomes {
            notes.append("Workspaces have no home, so files are lost with them. Add a storage with home: 20GiB.")
        }
        if !file.workspaces.isEmpty, homes == nil, hasOwnHomes, file.nodes.count > 1 {
            notes.append(
                "Only \(first.name) has the homes, so workspaces run only there. Add a storage with a site and home."
            )
        }
        if case .node(let node)? = homes?.place, file.nodes.count > 1 {
            notes.append("Only \(node) has the homes, so workspaces run only there. Give the storage a site too.")
        }
        for storage in file.storages where !file.classes.isEmpty {
            guard case .exported = storage.place else { continue }
            notes.append("Autoscaled machines do not mount \(storage.name), so jobs with its volumes do not run there.")
        }
        if !file.workspaces.isEmpty, let web = file.web, web.workspaceDomain == nil {
            notes.append("The page has no workspaceDomain, so workspaces open only with 'godwit workspace open NAME'.")
        }
        if file.web?.certificate == .selfSigned {
            notes.append("The page's certificate is self-signed, so browsers warn. Give it a certificate, or use acme.")
        }
        return notes
    }

    /// What the cluster has beyond the file.
    private func leftovers() -> [String] {
        let cluster = found.cluster
        func note(_ kind: String, _ present: [String], _ wanted: [String], _ remedy: String) -> String? {
            let others = present.filter { !wanted.contains($0) }
            return others.isEmpty ? nil : "These \(kind) are not in the file, and stay: \(listed(others)). \(remedy)"
        }
        let autoscaled = cluster.scaling.machines.map(\.name)
        var notes = [
            note(
                "nodes",
                cluster.members.map(\.node).filter { !autoscaled.contains($0) && NodeID(rawValue: $0).owner == nil },
                file.nodes.map(\.name.rawValue),
                "Remove one with 'godwit node drain NODE' and 'godwit node leave NODE'."
            ),
            note(
                "classes",
                cluster.scaling.classes.map(\.name).filter { NodeID(rawValue: $0).owner == nil },
                file.classes.map(\.name),
                "They still start machines; see 'godwit scale remove CLASS'."
            ),
            note(
                "login providers",
                cluster.logins.providers.map(\.client.name),
                file.logins.map(\.name),
                "People still log in there; see 'godwit access login remove NAME'."
            ),
            note(
                "storages",
                cluster.volumes.storages.filter { $0.name != "node-\($0.node)" }.map(\.name),
                file.storages.map(\.name),
                "See 'godwit volume storage remove NAME'."
            ),
            note(
                "accounts",
                cluster.shares.accounts.filter { !$0.members.isEmpty && $0.members != [$0.name] }.map(\.name),
                file.accounts.map(\.name),
                "See 'godwit account remove NAME'."
            ),
        ]
        for account in file.accounts where isMapped(account) {
            let present = cluster.shares.accounts.first { $0.name == account.name }?.members ?? []
            let remedy = "They may have come through a login, so remove them with 'godwit account set'."
            notes.append(note("members of \(account.name)", present, account.members ?? present, remedy))
        }
        return notes.compactMap(\.self)
    }
}
