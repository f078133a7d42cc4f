package import AgentConfiguration
import ClusterState
import ControlMessages
import FoundationEssentials
package import JobModel
import LinuxSystem
package import Logging
import Methods
package import Peers
package import Replication
package import Secrets
package import SubsystemCore
import SwiftProtobuf
import Synchronization
package import Telemetry
import Transport
import Waiting

extension Subsystem {
    /// Backs up the state and the users' data, and restores single volumes and datasets.
    package static func backups(
        on info: LocalNodeInfo,
        configuration: AgentConfiguration,
        replica: Replica,
        secrets: SecretManager,
        link: any PeerLink,
        registry: MetricsRegistry,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let worker = BackupWorker(node: info.node, role: info.role, configuration: configuration)
        let nodes = BackupNodes { order, node in
            node == worker.node ? try await worker.perform(order) : try await link.send(order, to: node)
        }
        let service = BackupService(
            on: info,
            replica: replica,
            secrets: secrets,
            nodes: nodes,
            stateFolder: configuration.folders.state,
            registry: registry,
            logger: logger,
            now: now
        )
        let routes = [
            Route(streaming: .backupRun) { request, replies in
                try await replies.send(explaining { try await service.run(request, replies) })
            },
            Route(streaming: .backupRestore) { request, replies in
                try await replies.send(explaining { try await service.restore(request, by: replies.call.requester) })
            },
            Route(.backupList) { _, _ in try await service.list() },
            Route(.backupForget) { request, _ in try await explaining { try await service.forget(request) } },
            Route(.recoveryKey) { request, _ in try await service.recoveryKey(request) },
            Route(streaming: .backupOrder) { request, replies in
                try await replica.requireVoter(replies.call)
                let order = try JSONDecoder().decode(BackupOrder.self, from: request.order)
                let answer = try await explaining { try await worker.perform(order) }
                for start in stride(from: 0, to: answer.count, by: BackupNodes.pieceBytes) {
                    try await replies.send(.with { $0.data = answer.dropFirst(start).prefix(BackupNodes.pieceBytes) })
                }
            },
        ]
        return Subsystem("backups", routes: routes, services: [service], problems: { await service.problems() })
    }
}

private func explaining<Value>(_ body: () async throws -> Value) async throws -> Value {
    do { return try await body() } catch let error as BackupError {
        throw RPCFailure(.conflict, error.description)
    } catch let error as SystemError {
        throw RPCFailure(.conflict, "a file cannot be accessed (\(error.reason))")
    }
}

extension PeerLink {
    fileprivate func send(_ order: BackupOrder, to node: NodeID) async throws -> Data {
        var request = WireBackupOrder()
        request.order = try JSONEncoder().encode(order)
        let answer = Mutex(Data())
        try await stream(.backupOrder, request, from: node) { reply in
            try answer.withLock {
                $0 += reply.data
                guard $0.count <= 1 << 28 else { throw BackupError("its answer is too long") }
            }
        }
        return answer.withLock { $0 }
    }
}

extension Method<WireBackupOrder, WireBackupOrderReply> {
    /// Has a node perform one step of a backup or restore; ending the call ends restic.
    static let backupOrder = Self(
        .backupOrder,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        streaming: .serverStream,
        lane: .copies,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true }
    )
}

// The administrator's requests.
extension BackupService {
    /// The most failures in one reply.
    private static let failureLimit = 50

    func run(_ request: WireBackupRunRequest, _ replies: Replies<WireBackupReply>) async throws -> WireBackupReply {
        guard await replica.state.hasNewestFormat else {
            throw BackupError(
                "upgrade all nodes first; until then, "
                    + "`godwit cluster backup FILE --passphrase-file PHRASE` saves the state"
            )
        }
        return try await work.run {
            try await self.run(request) { text in try? await replies.send(.with { $0.progress = text }) }
        }
    }

    private func run(
        _ request: WireBackupRunRequest,
        report: @escaping @Sendable (String) async -> Void
    ) async throws -> WireBackupReply {
        defer { publishMetrics() }
        let opened = request.destination.isEmpty ? nil : try await add(request)
        guard let settings = try await settings(), !settings.destinations.isEmpty else {
            throw BackupError("there is no destination yet; name a folder or bucket with --to")
        }
        let chosen = settings.destinations.filter { (opened?.destination.location ?? $0.location) == $0.location }
        var failures: [String] = []
        for destination in chosen where !request.detach {
            let prefix = chosen.count > 1 ? destination.location + ": " : ""
            failures += try await backUp(to: destination, settings, opened: opened, report: report).map { prefix + $0 }
        }
        let leftOut = BackupStatus.leftOutMessage(settings, await replica.state)
        let locations = chosen.map(\.location).joined(separator: ", ")
        var reply = WireBackupReply()
        reply.failures = Array(failures.prefix(Self.failureLimit))
        if let leftOut, !request.detach { reply.failures.append(leftOut) }
        reply.message =
            request.detach
            ? "the cluster is backed up to \(locations) now, and then daily"
            : reply.failures.isEmpty
                ? "backed up the cluster to \(locations); that is repeated daily"
                : "the backup to \(locations) is incomplete; earlier backups are intact"
        if !settings.isKeyShown, chosen.contains(where: { $0.passphrase == Array(settings.recoveryKey.utf8) }) {
            reply.message += "; a restore needs the output of `godwit cluster recovery-key`, so store that elsewhere"
        }
        return reply
    }

    /// Remembers a destination once its repository has been opened, so that a mistake replaces nothing.
    private func add(_ request: WireBackupRunRequest) async throws -> OpenRepository {
        let location = try BackupDestination.location(request.destination)
        let state = await replica.state
        let named = request.site.isEmpty ? nil : SiteID(rawValue: request.site)
        if let named, !state.nodes.contains(where: { $0.site == named && $0.takesPartInBackups }) {
            throw BackupError("site '\(request.site.prefix(70))' has no permanent node; see `godwit site list`")
        }
        guard request.passphrase.count <= 1024 else { throw BackupError("a passphrase has at most 1024 bytes") }
        let settings = try await update { _ in }
        let old = settings.destinations.first { $0.location == location }
        guard old != nil || settings.destinations.count < BackupSettings.destinationLimit else {
            throw BackupError(
                "a cluster has at most \(BackupSettings.destinationLimit) destinations; give one up with --forget"
            )
        }
        if let site = old?.site, let named, named != site {
            throw BackupError(
                "\(location) may hold data that is restricted to site \(site); choose another destination"
            )
        }
        let passphrase =
            request.passphrase.isEmpty
            ? old?.passphrase ?? Array(settings.recoveryKey.utf8) : [UInt8](request.passphrase)
        var destination: BackupDestination
        if let old, old.passphrase == passphrase, request.credentials.isEmpty {
            destination = old
        } else {
            destination = try await tryOnThread {
                try BackupDestination(location, passphrase: passphrase, credentials: request.credentials)
            }
            if var repository = old?.repository, request.credentials.isEmpty {
                repository.password = destination.repository.password
                destination.repository = repository
            }
        }
        destination.site = named ?? (old == nil ? state.defaultSite(of: destination) : old?.site)
        destination.isNew = old?.isNew ?? true
        let opened: OpenRepository
        do { opened = try await makeRun(to: destination, settings).open() } catch let error as BackupError {
            let remedy = old == nil ? "" : ". To start again there, first use --forget"
            throw BackupError("\(location) cannot be used, and nothing was changed: \(error)\(remedy)")
        }
        destination.isNew = false
        try await update { [destination] settings in
            settings.destinations.removeAll { $0.location == location }
            settings.destinations.append(destination)
        }
        return opened
    }

    func forget(_ request: WireBackupForgetRequest) async throws -> WireBackupListReply {
        let location = try BackupDestination.location(request.destination)
        guard try await settings()?.destinations.contains(where: { $0.location == location }) == true else {
            throw RPCFailure(.notFound, "\(location) is not a destination; `godwit cluster backup --list` shows them")
        }
        try await update { $0.destinations.removeAll { $0.location == location } }
        status.destinations[location] = nil
        return try await list()
    }

    func list() async throws -> WireBackupListReply {
        func place(_ location: String, _ progress: BackupProgress?) -> WireBackupPlace {
            var place = WireBackupPlace()
            place.location = location
            place.timeUnixSeconds = progress?.newest?.time.seconds ?? 0
            place.failure = progress?.failure ?? ""
            return place
        }
        var reply = WireBackupListReply()
        for destination in try await settings()?.destinations ?? [] {
            var entry = place(destination.location, status.destinations[destination.location])
            entry.site = destination.site?.rawValue ?? ""
            reply.places.append(entry)
        }
        for (holder, progress) in status.copies.sorted(by: { $0.key < $1.key }) {
            var entry = place(progress.path, progress)
            entry.node = holder.rawValue
            reply.places.append(entry)
        }
        return reply
    }

    func recoveryKey(_ request: WireRecoveryKeyRequest) async throws -> WireRecoveryKeyReply {
        if request.onlyIfNew, try await update({ _ in }).isKeyShown { return WireRecoveryKeyReply() }
        let key = try await update { $0.isKeyShown = true }.recoveryKey
        return .with { $0.key = key }
    }
}
