package import HTTPClient
internal import ClusterModel
internal import LinuxSystem

/// An autoscaling provider for OpenStack servers.
///
/// Nova has no idempotency token, so concurrent agents can create two servers with the same identity
/// (``MachineIdentity``). An agent that finds duplicates keeps the oldest and deletes the rest, so all agents keep the
/// same server.
package struct OpenStackProvider: Provider {
    /// The options of a machine class.
    package static let options = [
        "image", "flavor", "network", "securityGroups", "keyName", "availabilityZone", "externalNetwork", "nameServers",
        CloudInit.packageOption, CloudInit.digestOption,
    ]

    private struct Flavor: Decodable {
        let id: String
        let name: String
    }

    /// One page of servers or flavors.
    private struct Page<Item: Decodable>: Decodable {
        private struct Link: Decodable { let rel: String }
        private enum Key: String, CodingKey {
            case servers, flavors
            case serverLinks = "servers_links"
            case flavorLinks = "flavors_links"
        }

        let items: [Item]
        let hasNext: Bool

        init(from decoder: any Decoder) throws {
            let values = try decoder.container(keyedBy: Key.self)
            let keys: (Key, Key) = values.contains(.flavors) ? (.flavors, .flavorLinks) : (.servers, .serverLinks)
            items = try values.decode([Item].self, forKey: keys.0)
            hasNext = try values.decodeIfPresent([Link].self, forKey: keys.1)?.contains { $0.rel == "next" } ?? false
        }
    }

    let nova: NovaClient
    private let recentStarts: RecentStarts

    package init(_ configuration: Configuration, http: any HTTPClient = CurlClient.shared) {
        nova = NovaClient(configuration, http: http)
        recentStarts = RecentStarts(configuration.timeouts)
    }

    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
        // Look for the server before validating the options, which may have changed since an earlier call created it.
        if let server = try await findExisting(machine) {
            guard !server.isTerminating else {
                throw ProviderError(.refused, "machine \(machine.name) is being deleted")
            }
            do { return try await resume(server, machine) } catch {
                throw launch.isResuming ? error : error.asUncertain
            }
        }
        guard !launch.isResuming else {
            try recentStarts.requireNotPending(machine)
            try await requireCompleteList()
            throw ProviderError(.refused, "machine \(machine.name) cannot be resumed because it does not exist")
        }
        // Nova has already accepted the request.
        if recentStarts[machine]?.id != nil { return }
        do { try await create(machine, launch) } catch { throw recentStarts.uncertainIfPending(error, of: machine) }
    }

    package func suspend(_ machine: MachineIdentity) async throws(ProviderError) {
        guard let server = await deduplicate(try await servers(of: machine)) else {
            try recentStarts.requireNotPending(machine)
            return try await requireCompleteList()
        }
        guard server.condition == .running else { return }
        // Stop the server, because not every hypervisor supports Nova's `suspend` action.
        try await perform("os-stop", on: server, machine) { $0?.condition != .running }
    }

    package func destroy(_ machine: MachineIdentity) async throws(ProviderError) {
        // Include servers that are already being deleted: a deletion can get stuck in Nova, and a second request helps.
        var ids = try await servers(of: machine).map(\.id)
        if ids.isEmpty {
            if let id = recentStarts[machine]?.id { ids = [id] } else { try recentStarts.requireNotPending(machine) }
        }
        for id in ids { try await delete(id) }
        recentStarts.forget(machine)
    }

    package func list(of clusterID: String) async throws(ProviderError) -> [ProviderMachine] {
        var found: [ProviderMachine] = []
        for (identity, group) in Dictionary(
            grouping: try await servers(tagged: [NovaServer.clusterTag + clusterID]),
            by: \.identity
        ) {
            guard let identity, identity.clusterID == clusterID, let server = await deduplicate(group) else { continue }
            found.append(ProviderMachine(identity, server.condition))
        }
        return found.sorted { ($0.identity.name, $0.identity.token) < ($1.identity.name, $1.identity.token) }
    }

    /// Throws if a Nova cell is down.
    ///
    /// A listing with a filter or a limit silently omits that cell's servers, while a plain listing shows them as
    /// UNKNOWN.
    package func requireCompleteList() async throws(ProviderError) {
        struct Summary: Decodable { let status: String? }
        let servers: [Summary]
        do { servers = try await nova.call("GET", "/servers").value(Page<Summary>.self).items } catch {
            throw error.asUncertain
        }
        guard servers.contains(where: { $0.status == "UNKNOWN" }) else { return }
        throw ProviderError(
            .uncertain,
            "a cell of Nova does not answer, so its servers are not listed; tell the cloud's operator if it lasts"
        )
    }

    private func create(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
        struct Created: Decodable {
            struct Server: Decodable { let id: String }
            let server: Server
        }
        let request = try CreateServerRequest(machine, launch)
        let body = request.body(flavorID: try await flavorID(request.flavor, of: launch))
        do throws(ProviderError) {
            let reply = try await nova.call("POST", "/servers", body: body, hiding: request.secrets)
            recentStarts.record(machine, id: try reply.value(Created.self).server.id)
        } catch {
            guard error.kind == .refused else {
                recentStarts.record(machine)
                throw error
            }
            // Another agent may have created this same server, and so used up the quota.
            if try await findExisting(machine)?.isTerminating == false { return }
            throw error
        }
        // The lookup also deletes any duplicate server before it boots; if that fails, the next listing deletes it.
        _ = try? await findExisting(machine)
    }

    private func flavorID(_ nameOrID: String, of launch: LaunchParameters) async throws(ProviderError) -> String {
        let flavors: [Flavor] = try await pages("/flavors?", id: \.id)
        if let flavor = flavors.first(where: { $0.id == nameOrID }) ?? flavors.first(where: { $0.name == nameOrID }) {
            return flavor.id
        }
        let remedy =
            closestText(to: nameOrID, among: flavors.map(\.name)).map { "did you mean '\(printable($0))'?" }
            ?? "see `openstack flavor list`"
        throw ProviderError(.refused, "class \(launch.className): no flavor '\(printable(nameOrID))'; \(remedy)")
    }

    private func resume(_ server: NovaServer, _ machine: MachineIdentity) async throws(ProviderError) {
        if server.condition == .stopping {
            throw ProviderError(.uncertain, "machine \(machine.name) is still stopping; it will be resumed later")
        }
        // A failed server is not an error here, because the listing reports it.
        guard server.condition == .suspended, let action = server.resumeAction else { return }
        try await perform(action, on: server, machine) { $0?.condition == .running }
    }

    private func perform(
        _ action: String,
        on server: NovaServer,
        _ machine: MachineIdentity,
        isInTargetState: (NovaServer?) -> Bool
    ) async throws(ProviderError) {
        let path = "/servers/\(percentEncoded(server.id))/action"
        var attempt = 0
        repeat {
            let reply = try await nova.call("POST", path, body: #"{"\#(action)":null}"#)
            if reply.response.isSuccess { return }
            guard [404, 409].contains(reply.response.status) else { throw reply.error }
            // Another agent may already have performed the action; if not, Nova is still building or resuming the
            // server.
            if isInTargetState(try await findExisting(machine)) { return }
            attempt += 1
        } while try await nova.configuration.timeouts.waitForRetry(after: attempt - 1)
        throw ProviderError(
            .uncertain,
            "machine \(machine.name) is busy or locked in Nova; \(action) will be retried"
        )
    }

    private func delete(_ id: String) async throws(ProviderError) {
        let reply = try await nova.call("DELETE", "/servers/\(percentEncoded(id))")
        guard !reply.response.isSuccess, reply.response.status != 404 else { return }
        guard reply.response.status == 409 else { throw reply.error }
        throw ProviderError(
            .uncertain,
            "server \(printable(id)) is busy or locked in Nova; the deletion will be retried"
        )
    }

    /// Chooses one of the servers with the same identity; the others are deleted, now or by a later call.
    private func deduplicate(_ servers: [NovaServer]) async -> NovaServer? {
        let liveServers = servers.filter { !$0.isTerminating }.sorted {
            ($0.created ?? "", $0.id) < ($1.created ?? "", $1.id)
        }
        for duplicate in liveServers.dropFirst() where duplicate.id != liveServers[0].id {
            await bestEffort("delete a duplicate server") { try await delete(duplicate.id) }
        }
        return liveServers.first ?? servers.first
    }

    /// Looks the machine up; a failure is `uncertain`, because the machine may exist.
    func findExisting(_ machine: MachineIdentity) async throws(ProviderError) -> NovaServer? {
        do { return await deduplicate(try await servers(of: machine)) } catch { throw error.asUncertain }
    }

    private func servers(of machine: MachineIdentity) async throws(ProviderError) -> [NovaServer] {
        try await servers(tagged: [NovaServer.clusterTag + machine.clusterID, NovaServer.tokenTag + machine.token])
            .filter { $0.identity == machine }
    }

    private func servers(tagged tags: [String]) async throws(ProviderError) -> [NovaServer] {
        let path = "/servers/detail?tags=\(percentEncoded(tags.joined(separator: ",")))&"
        let found = try await pages(path, id: \NovaServer.id)
        // Once Nova has listed a server, it keeps listing it until it is deleted.
        for identity in found.compactMap(\.identity) { recentStarts.forget(identity) }
        return found.filter { !$0.isGone }
    }

    /// Reads all pages of a list, and starts again after a pause if the list changes during pagination.
    private func pages<Item: Decodable>(_ path: String, id: (Item) -> String) async throws(ProviderError) -> [Item] {
        var attempt = 0
        repeat {
            if let items = try await pagesOnce(path, id: id) { return items }
            attempt += 1
        } while try await nova.configuration.timeouts.waitForRetry(after: attempt - 1)
        throw ProviderError(.uncertain, "Nova: a list keeps changing while its pages are read")
    }

    /// Reads all pages; returns nil if the list changed meanwhile.
    ///
    /// It requests each page by a marker (the ID of the last item read). It does not follow the `next` links, which may
    /// point to another host that must not get the token.
    private func pagesOnce<Item: Decodable>(
        _ path: String,
        id: (Item) -> String
    ) async throws(ProviderError) -> [Item]? {
        var (items, seen, marker): ([Item], Set<String>, String) = ([], [], "")
        for _ in 0..<500 {
            let reply = try await nova.call("GET", "\(path)limit=\(nova.configuration.pageSize)\(marker)")
            // The marker's server has gone since the last page.
            if reply.response.status == 400, !marker.isEmpty { return nil }
            let page = try reply.value(Page<Item>.self)
            // If the marker's server is still being scheduled, Nova restarts from the first server.
            guard page.items.allSatisfy({ seen.insert(id($0)).inserted }) else { return nil }
            items += page.items
            // Nova counts a server twice while scheduling it, so a page can be short and lack a `next` link without
            // being the last.
            let mayHaveMore = page.hasNext || page.items.count * 2 >= nova.configuration.pageSize
            guard mayHaveMore, let last = page.items.last else { return items }
            marker = "&marker=\(percentEncoded(id(last)))"
        }
        throw ProviderError(.uncertain, "Nova: pagination does not end")
    }
}
