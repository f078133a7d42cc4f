import AgentConfiguration
import AgentMessages
import JobModel
import ClusterState
import ControlMessages
import Glibc
import LinuxSystem
import NIO
import Raft
import Replication
import Secrets
import Storage
import SwiftProtobuf
import TLS
import Transport

// `godwitd recover`: recovery from a permanent loss of quorum.
extension AgentProgram {
    /// Creates a new single-node cluster from this node's log.
    ///
    /// Nothing is changed unless the state is readable and not in use, no agent of the old cluster answers, and the
    /// administrator confirms. Confirmation means typing the node's name, unless `isConfirmed` is set.
    package static func recover(configurationPath: String, isConfirmed: Bool) async throws {
        let configuration = try readConfiguration(path: configurationPath, role: .worker)
        let folder = configuration.folders.state
        guard FileSystem.exists("\(folder)/state/state.sqlite") else {
            throw Failure(
                "there is no log in \(folder)/state; check that folders.state is the agent's state folder",
                exitCode: 78
            )
        }
        let (store, stored) = try await StateStore.open(folder: "\(folder)/state")
        do {
            try await recover(store, stored, folder: folder, configuration, isConfirmed: isConfirmed)
        } catch {
            await bestEffort("close the state store") { try await store.close() }
            throw error
        }
        try await store.close()
    }

    private static func recover(
        _ store: StateStore,
        _ stored: StoredState,
        folder: String,
        _ configuration: AgentConfiguration,
        isConfirmed: Bool
    ) async throws {
        let recovery = try ClusterRecovery(stored, with: .all)
        let now = WallClock.now()
        write("The log of node \(recovery.node) will be used to create a new cluster of one.\n")
        for line in recovery.summary(now: now) { write("  \(line)\n") }
        if let missingKeysMessage = try NodeKeyring(folder: folder).undecryptableJobsMessage(in: recovery.state) {
            write("This node did not vote: if a voter is left, recover that one instead. \(missingKeysMessage)\n")
        }
        try await requireStopped(recovery.otherMembers, configuration)
        if !isConfirmed { try confirm(recovery.node, loss: "Writes that are missing from this node's log are lost.") }

        let copy = "\(folder)/state.before-recovery-\(folderTimestamp(now))"
        try await store.copy(to: copy)
        // The long-term records are stored apart from the state, and damage to their file must not prevent the
        // recovery.
        do { try await store.records.write(recovery.records) } catch { write("\(error)\n") }
        try await store.resetHistory(initialBatch(of: recovery))
        write(
            "Node \(recovery.node) is now a cluster of one. The old log is kept in \(copy); it holds secrets, so "
                + "remove it when it is no longer needed.\n" + nextSteps(after: recovery, configuration)
        )
    }

    /// The first write of the new cluster, with a new Raft member ID, gossip key and lineage.
    ///
    /// The lineage is a random number that distinguishes the new cluster's log from the old cluster's.
    static func initialBatch(of recovery: ClusterRecovery) throws -> StateBatch {
        var generator = SystemRandomNumberGenerator()
        return try recovery.initialBatch(
            lineage: .random(in: 1 ... .max, using: &generator),
            member: .random(using: &generator),
            keyring: .random(),
            now: WallClock.now()
        )
    }

    /// How long containers of the old cluster may still run.
    static func lossDelay(of recovery: ClusterRecovery, _ configuration: AgentConfiguration) -> Duration {
        FencingConfiguration(partitionTimeout: configuration.cluster.partitionTimeout)
            .raised(to: recovery.siteTimeout).lossDelay
    }

    static func nextSteps(after recovery: ClusterRecovery, _ configuration: AgentConfiguration) -> String {
        """
        Start the agent of \(recovery.node). It starts no container for up to \(lossDelay(of: recovery, configuration).text), until the leases \
        of the other nodes have expired; then their jobs are queued again. If `godwit site set` has raised a partition timeout beyond \
        that, wait that long before you start it.
        Workers without a log restart and join by themselves.
        On every other node, move the directory 'state' within folders.state aside, and start the agent with --join. It joins as a new \
        member. Leave its other files in place.
        Then `godwit cluster unknown list` shows the newer checkpoints, datasets and volumes. Repeat later revocations and withdrawals.

        """
    }

    /// Refuses while an agent of the old cluster accepts connections, unless it is a worker that has lost its leader.
    static func requireStopped(
        _ nodes: [(node: NodeID, address: String)],
        _ configuration: AgentConfiguration
    ) async throws {
        let tls = try? TLSContext(.client, IdentityBundle.load(configuration.identity.bundle))
        let answering = try await nodes.concurrentMap(limit: probeConcurrency) { other in
            let found = await agents(answeringAmong: [other])
            guard !found.isEmpty, let tls else { return found }
            return await isWaitingWorker(at: other.address, tls) ? [] : found
        }.joined().sorted { $0.node < $1.node }
        guard !answering.isEmpty else { return }
        let names = answering.prefix(10).map { "\($0.node) (\($0.address))" }.joined(separator: ", ")
        throw Failure(
            "an agent of the old cluster still answers: \(names). Stop it first, or jobs could run twice. Nothing was changed"
        )
    }

    /// How many agents are probed at once.
    private static let probeConcurrency = 256

    /// Whether the agent at an address has a view and no leader, so that it can neither grant nor get a lease.
    private static func isWaitingWorker(at text: String, _ tls: TLSContext) async -> Bool {
        guard let address = try? PeerAddress(text),
            let client = try? await RPCClient.connect(
                host: address.host,
                port: address.port ?? PeerAddress.standardPort,
                tls: tls,
                configuration: RPCClientConfiguration(software: "godwitd \(productVersion)"),
                group: MultiThreadedEventLoopGroup.singleton
            )
        else { return false }
        let pong: WirePeerPong? = try? await client.call(.peerPing, WirePeerPing(), timeout: .seconds(10))
        await client.close()
        return pong.map { $0.hasView_p && $0.member == 0 && $0.leader.isEmpty } ?? false
    }

    /// Asks for the node's name on the terminal.
    static func confirm(_ node: NodeID, loss: String) throws {
        guard isatty(0) == 1 else {
            throw Failure("there is no terminal to ask on; add --yes to confirm. Nothing was changed", exitCode: 64)
        }
        write("\(loss) Type '\(node)' to continue: ")
        guard readLine() == node.rawValue else { throw Failure("not confirmed; nothing was changed") }
    }

    /// The agents among these that accept TCP connections.
    static func agents(
        answeringAmong others: [(node: NodeID, address: String)]
    ) async -> [(node: NodeID, address: String)] {
        await withTaskGroup(of: (NodeID, String)?.self) { tasks in
            for (node, text) in others {
                guard let address = try? PeerAddress(text) else { continue }
                tasks.addTask {
                    let connection = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                        .connectTimeout(.seconds(2))
                        .connect(host: address.host, port: address.port ?? PeerAddress.standardPort)
                    guard let channel = try? await connection.get() else { return nil }
                    try? await channel.close()
                    return (node, text)
                }
            }
            var found: [(node: NodeID, address: String)] = []
            for await agent in tasks { if let (node, address) = agent { found.append((node, address)) } }
            return found.sorted { $0.node < $1.node }
        }
    }

    /// Formats a time for a folder name: `20261121T210414Z`.
    private static func folderTimestamp(_ time: Timestamp) -> String {
        time.description.prefix { $0 != "." }.filter { $0 != "-" && $0 != ":" } + "Z"
    }
}
