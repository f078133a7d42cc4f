package import SubsystemCore
package import Certificates
package import Cluster
package import JobModel
package import ClusterState
import ControlMessages
import CoreMetrics
package import Gossip
package import Jobs
package import Logging
package import Peers
package import Replication
package import Secrets
package import Storage
import TLS
package import Telemetry
import Transport

/// Answers the control plane: what `godwit` and other clients ask.
///
/// Every change is proposed to the replicated state and acknowledged when it is durable; then the node controller
/// carries it out. Who may do what: `read` looks, `submit` also submits jobs and acts on the own ones, `admin` acts on
/// every job.
package struct ControlService: Sendable {
    let node: OwnNode
    let replica: Replica
    let controller: NodeController
    let store: any StateStoring
    let hub: ChangeHub
    let containerLogs: any LogSource
    let resources: ResourceMonitor
    let metrics: AgentMetrics
    let leader: Leadership?
    let fencing: FencingConfiguration
    let gossip: GossipService?
    /// What the agent's other capabilities say is wrong.
    let reported: @Sendable () async -> [String]
    let trust: TrustView?
    let departure: DepartureService?
    let checkpoints: CheckpointAccess?
    /// Nil for an agent that seals nothing.
    let secrets: SecretKeeper?
    /// The other agents; nil for one that has none to ask.
    let others: OtherNodes?
    let notifyRules: NotifyRules
    let logger: Logger
    let now: @Sendable () -> Timestamp

    /// Reads documents of jobs; knows no state.
    let documents = DocumentShell()

    package init(
        node: OwnNode,
        replica: Replica,
        controller: NodeController,
        store: any StateStoring,
        hub: ChangeHub,
        containerLogs: any LogSource,
        resources: ResourceMonitor,
        metrics: AgentMetrics,
        leader: Leadership? = nil,
        fencing: FencingConfiguration = FencingConfiguration(),
        gossip: GossipService? = nil,
        reported: @escaping @Sendable () async -> [String] = { [] },
        trust: TrustView? = nil,
        departure: DepartureService? = nil,
        checkpoints: CheckpointAccess? = nil,
        secrets: SecretKeeper? = nil,
        others: OtherNodes? = nil,
        notifyRules: NotifyRules = NotifyRules(),
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.controller = controller
        self.store = store
        self.hub = hub
        self.containerLogs = containerLogs
        self.resources = resources
        self.metrics = metrics
        self.leader = leader
        self.fencing = fencing
        self.gossip = gossip
        self.reported = reported
        (self.trust, self.departure, self.checkpoints) = (trust, departure, checkpoints)
        (self.secrets, self.others, self.notifyRules) = (secrets, others, notifyRules)
        self.logger = logger
        self.now = now
    }

    // MARK: Helpers

    /// The user that a change is attributed to.
    func user(_ call: RPCCall) -> UserID { UserID(rawValue: call.peer.commonName) }

    /// Finds the job that a request names.
    func job(_ reference: WireJobReference) async throws -> JobRecord {
        try await replica.resolve(reference.nameOrID)
    }

    /// Finds the job and checks that the caller may act on it.
    func ownJob(_ reference: WireJobReference, _ call: RPCCall) async throws -> JobRecord {
        let record = try await job(reference)
        try call.request.requireOwner(of: record)
        return record
    }

    /// Proposes a change; a refusal reaches the caller.
    func propose(_ command: Command) async throws -> Acceptance {
        switch try await replica.propose(command) {
        case .accepted(let acceptance): return acceptance
        case .refused(let refusal): throw refusal
        }
    }

    /// How old what this agent knows may be, in seconds: nothing that was acknowledged longer ago is missing.
    ///
    /// 0 of a leader.
    func age() async -> Double {
        if await replica.isUpToDate() { return 0 }
        let contact = await replica.status.lastLeaderContact ?? node.startedAt
        return max(0.001, contact.duration(to: replica.clock()).inSeconds)
    }

    /// Waits until the job's record fulfils the condition; the caller's time limit cancels the wait.
    func wait(for id: JobID, until condition: (JobRecord) -> Bool) async throws -> JobRecord {
        let subscription = hub.subscribe()
        defer { subscription.end() }
        if let record = try await replica.job(id), condition(record) { return record }
        for await _ in subscription.changes where subscription.take().contains(id) {
            guard let record = try await replica.job(id) else { break }
            if condition(record) { return record }
        }
        try Task.checkCancellation()
        throw RPCFailure(.unavailable, "job \(id) was forgotten while it was waited for")
    }
}
