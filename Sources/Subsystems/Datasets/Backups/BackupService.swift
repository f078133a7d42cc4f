import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import LinuxSystem
import Logging
import Raft
import Replication
import Secrets
import ServiceLifecycle
import SubsystemCore
import SwiftProtobuf
import TLS
import Telemetry
import Transport
import Waiting

/// On the leader, makes the daily backups, and those after a key rotation or a withdrawal.
actor BackupService: Service {
    /// A cluster that was set up without a key gets one after this time, when its first nodes have joined.
    private static let keyDelay = Duration.seconds(600)

    let node: NodeID
    let replica: Replica
    let nodes: BackupNodes
    let now: @Sendable () -> Timestamp
    /// Held by a backup or a restore.
    let work = AsyncMutex(limit: 16)
    var status = BackupStatus()

    private let cluster: ClusterID
    private let secrets: SecretManager
    private let stateFolder: String
    private let registry: MetricsRegistry
    private let logger: Logger
    private let started = ContinuousClock.now
    private let changes = AsyncMutex(limit: 16)
    private var term: Term?
    private var decrypted: (stored: StoredSecret, settings: BackupSettings)?

    init(
        on info: LocalNodeInfo,
        replica: Replica,
        secrets: SecretManager,
        nodes: BackupNodes,
        stateFolder: String,
        registry: MetricsRegistry,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        node = info.node
        cluster = info.cluster
        self.replica = replica
        self.secrets = secrets
        self.nodes = nodes
        self.stateFolder = stateFolder
        self.registry = registry
        self.logger = logger
        self.now = now
    }

    func run() async throws {
        await repeatUntilShutdown(every: .seconds(4), unless: replica.idleBackoff) {
            await self.backUpIfDue()
            return .cluster
        }
    }

    func problems() async -> [Problem] {
        guard let term, await replica.leadingTerm == term, let settings = decrypted?.settings else { return [] }
        return status.problems(settings, await replica.state, leader: node, at: now())
    }

    // MARK: Settings

    /// Nil until the cluster has a recovery key.
    func settings() async throws -> BackupSettings? {
        if let leading = await replica.leadingTerm, exchange(&term, with: leading) != leading {
            status = BackupStatus()
        }
        guard let stored = await replica.state.secrets.secret(BackupSettings.secretName, of: .backups) else {
            return nil
        }
        if let decrypted, decrypted.stored == stored { return decrypted.settings }
        let bytes = try await secrets.secret(BackupSettings.secretName, of: .backups)
        let settings = try JSONDecoder().decode(BackupSettings.self, from: Data(bytes))
        decrypted = (stored, settings)
        return settings
    }

    /// Changes the settings, which begin as `godwitd init` has left them, or with a new key.
    @discardableResult
    func update(_ change: @Sendable (inout BackupSettings) throws -> Void) async throws -> BackupSettings {
        try await changes.run { try await self.store(change) }
    }

    private func store(_ change: @Sendable (inout BackupSettings) throws -> Void) async throws -> BackupSettings {
        guard await replica.isUpToDate() else { throw notLeader }
        let old = try await settings()
        var new = if let old { old } else { try await firstSettings() }
        try change(&new)
        guard new != old else { return new }
        let bytes = [UInt8](try JSONEncoder().encode(new))
        let secret = try await secrets.encrypt(bytes, as: BackupSettings.secretName, of: .backups, at: now())
        if let refusal = try await replica.propose(.secret(.setSecret(secret))).refusal { throw refusal }
        decrypted = (secret, new)
        try FileSystem.removeAll(BackupSettings.setupFile(in: stateFolder))
        return new
    }

    private func firstSettings() async throws -> BackupSettings {
        let path = BackupSettings.setupFile(in: stateFolder)
        guard FileSystem.exists(path) else { return try BackupSettings(at: now()) }
        var settings = try JSONDecoder().decode(BackupSettings.self, from: Data(FileSystem.read(path)))
        let state = await replica.state
        for index in settings.destinations.indices {
            settings.destinations[index].site = state.defaultSite(of: settings.destinations[index])
        }
        return settings
    }

    private var notLeader: RPCFailure { RPCFailure(.unavailable, "node \(node) is no longer the leader; try again") }

    // MARK: The schedule

    private func backUpIfDue() async {
        guard await replica.leadingTerm != nil, await replica.state.hasNewestFormat else { return }
        do {
            var current = try await settings()
            if current == nil,
                started + Self.keyDelay <= .now || FileSystem.exists(BackupSettings.setupFile(in: stateFolder))
            {
                current = try await update { _ in }
            }
            guard current != nil, await !replica.state.postponesBackup(at: now()) else { return }
            try await work.run { try await self.runDueBackups() }
        } catch {
            if !Task.isCancelled { logger.debug("backup.postponed", metadata: ["error": "\(error)"]) }
        }
    }

    private func runDueBackups() async throws {
        guard let settings = try await settings() else { return }
        defer { publishMetrics() }
        let locations = settings.destinations.map(\.location)
        status.destinations = status.destinations.filter { locations.contains($0.key) }
        try await copyState(settings)
        for destination in settings.destinations {
            if status.destinations[destination.location]?.isKnown != true {
                let opened = try? await makeRun(to: destination, settings).open()
                let newest = opened?.snapshots.newest(.state)?.label
                var progress = BackupProgress(isKnown: true, newest: opened?.snapshots.lastComplete)
                if newest?.isComplete == false { progress.fail("It was incomplete.", mark: "", at: now()) }
                status.destinations[destination.location] = progress
            }
            let mark = await replica.state.backupMark
            guard status.destinations[destination.location]?.isDue(mark: mark, at: now()) == true else { continue }
            _ = try await backUp(to: destination, settings)
        }
    }

    func publishMetrics() {
        for (kind, time) in [("state", status.stateTime(leader: node)), ("data", status.dataTime)] {
            registry.setGauge(
                "godwit_backup_timestamp_seconds",
                "When the newest complete backup was made, in seconds since 1970; 0 if there is none.",
                labels: [("kind", kind)],
                to: time?.seconds ?? 0
            )
        }
    }

    // MARK: Backing up

    func makeRun(to destination: BackupDestination, _ settings: BackupSettings) -> BackupRun {
        BackupRun(
            destination: destination,
            identity: "\(settings.created.rawValue)",
            leader: node,
            nodes: nodes,
            currentState: { [replica, notLeader] in
                guard await replica.leadingTerm != nil else { throw notLeader }
                return await replica.state
            }
        )
    }

    /// Backs up to one destination, and returns what has failed; the caller holds `work`.
    func backUp(
        to destination: BackupDestination,
        _ settings: BackupSettings,
        opened known: OpenRepository? = nil,
        report: @escaping @Sendable (String) async -> Void = { _ in }
    ) async throws -> [String] {
        let location = destination.location
        let mark = await replica.state.backupMark
        var run = makeRun(to: destination, settings)
        run.report = report
        var failures: [String]
        do {
            let opened = if let known { known } else { try await run.open() }
            status.destinations[location, default: BackupProgress()].newest = opened.snapshots.lastComplete
            if destination.isNew {
                try await update { settings in
                    guard let index = settings.destinations.firstIndex(of: destination) else { return }
                    settings.destinations[index].isNew = false
                }
            }
            let outcome = try await run.save(image(encryptedWith: destination.passphrase), to: opened)
            failures = outcome.failures
            if failures.isEmpty {
                status.destinations[location, default: BackupProgress()].succeed(with: outcome.label)
            }
        } catch {
            try Task.checkCancellation()
            failures = ["No backup was made: \(BackupRun.reason(of: error))."]
        }
        guard let first = failures.first else {
            logger.notice("backup.completed", metadata: ["destination": "\(location)"])
            return []
        }
        let summary = first + (failures.count > 1 ? " There are \(failures.count - 1) more failures." : "")
        status.destinations[location, default: BackupProgress()].fail(summary, mark: mark, at: now())
        logger.error("backup.failed", metadata: ["destination": "\(location)", "error": "\(summary)"])
        return failures
    }

    /// Gives a few nodes a copy of the state that the recovery key decrypts.
    private func copyState(_ settings: BackupSettings) async throws {
        let holders = await replica.state.stateCopyHolders
        status.copies = status.copies.filter { holders.contains($0.key) }
        guard !holders.isEmpty else { return }
        let mark = await replica.state.backupMark
        let identity = "\(settings.created.rawValue)"
        var made: StateImage?
        for holder in holders {
            var progress = status.copies[holder] ?? BackupProgress()
            do {
                if !progress.isKnown {
                    let copy: StateCopy? = try await nodes.ask(.describeCopy, of: holder)
                    let label = copy?.label.item == identity ? copy?.label : nil
                    progress = BackupProgress(isKnown: true, newest: label, path: copy?.path ?? "")
                }
                if progress.isDue(mark: mark, at: now()) {
                    if made == nil { made = try await image(encryptedWith: Array(settings.recoveryKey.utf8)) }
                    guard let image = made else { continue }
                    let label = BackupLabel(
                        kind: .state,
                        item: identity,
                        time: image.time,
                        mark: image.state.backupMark
                    )
                    try await nodes.transfer(state: image.file, to: holder)
                    try await nodes.perform(.keepState(label), on: holder)
                    let copy: StateCopy? = try await nodes.ask(.describeCopy, of: holder)
                    progress.path = copy?.path ?? ""
                    progress.succeed(with: label)
                }
            } catch {
                try Task.checkCancellation()
                let reason = BackupRun.reason(of: error)
                progress.fail("Node \(holder) did not get its copy: \(reason).", mark: mark, at: now())
                logger.warning("backup.copy.failed", metadata: ["node": "\(holder)", "error": "\(reason)"])
            }
            status.copies[holder] = progress
        }
    }

    /// The state, its keys and the configuration of every node that answers.
    private func image(encryptedWith passphrase: [UInt8]) async throws -> StateImage {
        let time = now()
        var (backup, state) = try await secrets.localBackup(of: cluster, at: time)
        let available = state.nodes.filter { $0.takesPartInBackups && $0.state == .active }.map(\.node)
        backup.nodes = try await available.concurrentMap(limit: 16) { [nodes] node -> WireBackupNode? in
            let bytes = try? await withTimeout(.seconds(30), throwing: CancellationError()) {
                try await nodes.send(.configuration, node)
            }
            let description = bytes.flatMap { try? WireBackupNode(serializedBytes: $0) }
            return description?.node == node.rawValue ? description : nil
        }.compactMap(\.self)
        let file = try await tryOnThread { [backup] in
            try BackupEnvelope.wrap(backup.serializedBytes(), passphrase: passphrase)
        }
        guard file.count <= BackupEnvelope.byteLimit else { throw BackupError("the state is larger than 1 GiB") }
        return StateImage(state: state, time: time, file: file)
    }
}

extension [BackupSnapshot] {
    fileprivate var lastComplete: BackupLabel? { newest(.state, where: \.isComplete)?.label }
}

extension ClusterState {
    /// A folder counts as inside the site of a cluster that has only one, as jobs' mounts do; a bucket never does.
    func defaultSite(of destination: BackupDestination) -> SiteID? {
        let sites = Set(nodes.filter(\.takesPartInBackups).map(\.site))
        return destination.isFolder && sites.count == 1 ? sites.first : nil
    }
}
