package import SubsystemCore
package import ClusterModel
package import ClusterState
import Logging
import Placement
import Transport

/// Proposes which nodes keep copies of checkpoints, as `CopyPlan` decides.
struct CopyController: LeaderController {
    let name = "checkpoint.copy"
    let isDeferrable = true
    let period = Duration.seconds(1)
    /// The minimum delay between passes, since jobs change constantly and few changes concern checkpoints.
    let cooldown = Duration.milliseconds(100)
    private let plan = CopyPlan()

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool { state.hasCheckpoints(ofAny: jobs) }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        // Suspected nodes are avoided for new copies, but suspicion alone does not cause a new copy.
        guard view.state.keepsCopies, !plan.commands(view.state, now: view.now).isEmpty else { return [] }
        return plan.commands(view.state, suspects: view.suspects, now: view.now).map { .propose($0) }
    }
}

/// Creates a checkpoint key when there is none or the gossip key has rotated, and destroys unused keys.
package struct CheckpointKeyController: LeaderController {
    package let name = "checkpoint.key"
    package let isDeferrable = true
    package let period = Duration.seconds(1)

    package func steps(_ view: LeaderView) throws -> [LeaderStep] {
        view.state.keepsCopies ? try Self.steps(view.state, at: view.now, secret: view.randomBytes) : []
    }

    /// Returns the proposals that bring the keys up to date.
    ///
    /// A single-node cluster proposes them before it serves requests. The encryption key therefore precedes every job
    /// in the Raft log, so every node has the key by the time it takes a checkpoint.
    package static func steps(
        _ state: ClusterState,
        at time: Timestamp,
        secret: (Int) throws -> [UInt8]
    ) throws -> [LeaderStep] {
        let primaryKeyNumber = try state.keyring.map { try GossipKeyring.decode($0.secret.bytes.span).sendingNumber }
        // A single node has no gossip key yet, so use the number that its first gossip key will have.
        let gossipKey = primaryKeyNumber ?? GossipKeyring.firstNumber
        var steps: [LeaderStep] = []
        // Once secrets are encrypted in the state, the controller of `Secrets` creates the keys.
        if !state.encryptsSecrets, let number = state.nextCheckpointKey(gossipKey: gossipKey) {
            let secret = SecretBytes(try secret(CheckpointKeys.byteCount))
            let key = CheckpointKey(number: number, secret: secret, gossipKey: gossipKey, time: time)
            steps.append(
                .propose(
                    .trust(.addCheckpointKey(key)),
                    notice: "checkpoint.key.made",
                    metadata: ["number": "\(number)"]
                )
            )
        }
        let unusedKeys = state.surplusCheckpointKeys(at: time)
        if !unusedKeys.isEmpty { steps.append(.propose(.trust(.dropCheckpointKeys(numbers: unusedKeys, time: time)))) }
        return steps
    }
}

extension ClusterState {
    /// Whether the cluster has or had several nodes.
    package var keepsCopies: Bool { !isSingleNode || keyring != nil }

    /// Whether one of these jobs has a checkpoint.
    package func hasCheckpoints(ofAny jobs: [JobID]) -> Bool {
        jobs.contains { job($0)?.checkpoints.catalog.isEmpty == false }
    }
}
