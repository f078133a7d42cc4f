import AgentConfiguration
import ClusterState
import Containers
import ControlMessages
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
    /// Creates a new single-node cluster on this node from the state and keys of a backup.
    package static func restore(
        path: String,
        passphrasePath: String?,
        configurationPath: String,
        isConfirmed: Bool
    ) async throws {
        let (configuration, bundle) = try readIdentity(configurationPath: configurationPath, settings: [])
        let file = try FileSystem.read(path, limit: BackupEnvelope.byteLimit)
        let passphrase = try passphrasePath.map(BackupEnvelope.passphrase(in:))
        let backup = try WireClusterBackup(
            serializedBytes: BackupEnvelope.unwrap(file, name: path, passphrase: passphrase)
        )
        try requireNoOrphans(configuration)
        try await restore(backup, as: bundle.identity, configuration) { recovery, addresses in
            try await requireStopped(addresses, configuration)
            if !isConfirmed { try confirm(recovery.node, loss: "Every change since the backup is lost.") }
            guard recovery.otherMembers.allSatisfy({ recovery.state.node($0.node)?.state.isLive != true }) else {
                return
            }
            // The new leader waits only for the leases of nodes that the backup lists. It lists no other live node, so
            // wait here for the leases of any nodes that joined after the backup.
            let delay = lossDelay(of: recovery, configuration)
            write("Waiting \(delay.text) for the leases of any nodes that joined after the backup to expire.\n")
            try await Task.sleep(for: delay)
        }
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
        guard let node = identity.node, identity.cluster.rawValue == content.cluster else {
            throw Failure(
                "the backup is of cluster \(content.cluster), but identity.bundle is the certificate of \(identity); "
                    + "use the certificate of a node of that cluster",
                exitCode: 78
            )
        }
        let recovery = try ClusterRecovery(
            backup: [UInt8](content.state),
            index: content.index,
            term: Term(rawValue: content.term),
            time: Timestamp(seconds: content.timeUnixSeconds),
            on: node
        )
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
            try await store.commit(initialBatch(of: recovery))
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
