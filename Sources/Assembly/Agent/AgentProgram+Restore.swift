import AgentConfiguration
import ClusterState
import Containers
import ControlMessages
import Datasets
import FoundationEssentials
import JobModel
import Jobs
import LinuxSystem
import Raft
import Replication
import Secrets
import Storage
import SwiftProtobuf
import TLS
import Transport

// `godwitd restore`: a recovery from a lost quorum that starts from a backup instead of a surviving log.
extension AgentProgram {
    /// Restores a node's files, and unless it is to join, creates a new single-node cluster from the backup's state.
    package static func restore(_ options: RestoreOptions) async throws {
        let (backup, data) = try await readBackup(options)
        let (configuration, bundle) = try NodeRestore(backup: backup, options: options).run()
        try requireNoOrphans(configuration)
        if options.join != nil {
            let recovery = try prepareRecovery(from: backup, as: bundle.identity)
            guard !FileSystem.exists(configuration.folders.state + "/state") else {
                throw Failure("stop this node's agent, and move \(configuration.folders.state)/state aside")
            }
            try await fill(from: data, recovery, configuration, options)
            bestEffort("create an administrator's context") { try NodeRestore.addContext(configuration) }
            return write("Node \(recovery.node) is restored. Start its agent, which joins the cluster.\n")
        }
        try await restore(backup, as: bundle.identity, configuration) { recovery, addresses in
            try await requireStopped(addresses, configuration)
            if !options.isConfirmed { try confirm(recovery.node, loss: "Every change since the backup is lost.") }
            // The state comes last, so that a restore that fails can be repeated.
            try await fill(from: data, recovery, configuration, options)
            if !backup.nodes.isEmpty {
                bestEffort("create an administrator's context") { try NodeRestore.addContext(configuration) }
            }
            guard recovery.otherMembers.allSatisfy({ recovery.state.node($0.node)?.state.isLive != true }) else {
                return
            }
            // The new leader waits only for the leases of nodes that the backup lists. It lists no other live node, so
            // wait here for the leases of any nodes that joined after the backup.
            let delay = lossDelay(of: recovery, configuration)
            write("Waiting \(delay.text) for the leases of any nodes that joined after the backup to expire.\n")
            try await Task.sleep(for: delay)
        }
        guard !backup.nodes.isEmpty else { return }
        write("On each machine that has lost its disk, run this command too, with --join and this node's address.\n")
    }

    private static func readBackup(_ options: RestoreOptions) async throws -> (WireClusterBackup, MachineRestore?) {
        let passphrase = try options.passphrasePath.map(BackupEnvelope.passphrase(in:))
        func decode(_ file: [UInt8], _ name: String) throws -> WireClusterBackup {
            try WireClusterBackup(serializedBytes: BackupEnvelope.unwrap(file, name: name, passphrase: passphrase))
        }
        switch options.source {
        case .file(let path): return (try decode(FileSystem.read(path, limit: BackupEnvelope.byteLimit), path), nil)
        case .destination(let text):
            let credentials = try options.credentialsPath.map { try FileSystem.readText($0, limit: 32 << 10) } ?? ""
            let location = text.hasPrefix("s3://") ? text : absolute(text, from: FileManager().currentDirectoryPath)
            let destination = try BackupDestination(location, passphrase: passphrase ?? [], credentials: credentials)
            let scratch =
                "\(environment["TMPDIR"] ?? "/var/tmp")/godwit-restore-\(hexDigits(try SecureRandom.bytes(8)))"
            try FileSystem.createFolder(scratch, mode: 0o700)
            defer { bestEffort("remove a temporary folder") { try FileSystem.removeAll(scratch) } }
            let data = try await MachineRestore(destination, scratch: scratch)
            var backup = try decode(data.stateFile, location)
            guard let name = try NodeRestore(backup: backup, options: options).missingNode() else {
                return (backup, data)
            }
            write("Searching earlier backups for the configuration of node \(quoted(name)).\n")
            for id in data.earlierStates {
                let file = try await MachineRestore.read(id, from: destination, scratch: scratch)
                guard let node = try decode(file, location).nodes.first(where: { $0.node == name }) else { continue }
                backup.nodes.append(node)
                break
            }
            return (backup, data)
        }
    }

    private static func fill(
        from data: MachineRestore?,
        _ recovery: ClusterRecovery,
        _ configuration: AgentConfiguration,
        _ options: RestoreOptions
    ) async throws {
        let missing = try await data?.fill(
            recovery.node,
            of: recovery.state,
            in: configuration.folders.state,
            skipping: options.skippedStorages
        ) { write("Restoring \($0).\n") }
        guard let missing, !missing.isEmpty else { return }
        write("This backup lacks the following; `godwit cluster restore` also searches the other destinations:\n")
        for title in missing { write("  \(title)\n") }
    }

    private static func prepareRecovery(
        from backup: WireClusterBackup,
        as identity: PeerIdentity
    ) throws -> ClusterRecovery {
        let content = backup.content
        guard let node = identity.node, identity.cluster.rawValue == content.cluster else {
            throw Failure(
                "the backup is of cluster \(content.cluster), but identity.bundle is the certificate of \(identity); "
                    + "use the certificate of a node of that cluster",
                exitCode: 78
            )
        }
        return try ClusterRecovery(
            backup: [UInt8](content.state),
            with: .all,
            index: content.index,
            term: Term(rawValue: content.term),
            time: Timestamp(seconds: content.timeUnixSeconds),
            on: node
        )
    }

    /// Writes the backup's state and key, unless `approve` throws.
    ///
    /// `approve` receives the address of every node in the backup.
    static func restore(
        _ backup: WireClusterBackup,
        as identity: PeerIdentity,
        _ configuration: AgentConfiguration,
        write: (String) -> Void = AgentProgram.write,
        approve: (ClusterRecovery, [(node: NodeID, address: String)]) async throws -> Void
    ) async throws {
        let content = backup.content
        let folder = configuration.folders.state
        let recovery = try prepareRecovery(from: backup, as: identity)
        let node = recovery.node
        let (store, stored) = try await StateStore.open(folder: "\(folder)/state")
        do {
            guard stored == StoredState() else {
                throw Failure(
                    "\(folder)/state already holds a cluster's state, which a restore never overwrites. If it is "
                        + "not needed, move that directory aside. Nothing was changed"
                )
            }
            write("Node \(node) will become a new cluster of one, from a backup made by node \(content.leader).\n")
            for line in recovery.summary(now: WallClock.now()) { write("  \(escapingControls(line))\n") }
            if !content.warning.isEmpty { write(escapingControls(content.warning) + "\n") }
            write(
                "Jobs that have ended since the backup will run again. Check volumes that have received restricted "
                    + "data since then: they lose their restriction to sites.\n"
            )
            // Check this node's old address too, since this machine may be replacing one that is still running.
            let ownAddress = recovery.state.node(node).map { [(node: node, address: $0.address)] } ?? []
            try await approve(recovery, ownAddress + recovery.otherMembers)

            // The key is written before the state, so that the restore can be repeated after a crash in between.
            try NodeKeyring.save(backupKey: [UInt8](backup.privateKey), in: folder)
            for page in content.recordPages { try await store.records.write(RecordPage(packed: [UInt8](page))) }
            _ = try await store.upgrade(to: ClusterState.newestVersion, keepsCopy: false)
            var batch = try initialBatch(of: recovery)
            batch.archived = try backup.archivedJobs.map { try StateCoding.decode(ArchivedJob.self, from: [UInt8]($0)) }
            try await store.commit(batch)
        } catch {
            await bestEffort("close the state store") { try await store.close() }
            throw error
        }
        try await store.close()
        write("The backup is restored.\n" + nextSteps(after: recovery, configuration))
    }

    /// Refuses the restore if a container still runs whose state directory is gone, since no agent would stop it.
    private static func requireNoOrphans(_ configuration: AgentConfiguration) throws {
        guard let slice = try? CgroupSlice(in: CgroupHierarchy.detect(), path: configuration.cgroup.parent) else {
            return
        }
        let folder = ContainersConfiguration.derived(from: configuration).containersFolder
        let orphans = ((try? slice.names()) ?? []).filter { name in
            let id = ContainerID(rawValue: name)
            return (id.parts != nil || id.isReused) && !FileSystem.exists("\(folder)/\(name)")
                && (try? slice.cgroup(name).processes())?.isEmpty == false
        }
        guard let first = orphans.first else { return }
        throw Failure(
            "container \(first) of the old cluster still exists on this machine, so its job could run twice. Reboot "
                + "the machine first. Nothing was changed"
        )
    }
}
