package import SubsystemCore
package import ClusterModel
package import ClusterState
import Logging
import Placement
import Transport

/// Says which nodes are to keep copies, by `CopyPlan`.
struct CopyController: LeaderController {
    let name = "checkpoint.copy"
    let period = Duration.seconds(1)
    /// Jobs change all the time, and most changes are not about checkpoints.
    let pause = Duration.milliseconds(100)
    private let plan = CopyPlan()

    func isConcerned(by jobs: [JobID], in state: ClusterState) -> Bool { state.hasCheckpoints(ofAny: jobs) }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        // A doubt steers copies that have to be made; it is no reason to make one.
        guard view.state.keepsCopies, !plan.commands(view.state, now: view.now).isEmpty else { return [] }
        return plan.commands(view.state, suspects: view.suspects, now: view.now).map { .propose($0) }
    }
}

/// Makes a key for checkpoints when there is none or the gossip's has changed, and destroys those that nobody needs.
package struct CheckpointKeyController: LeaderController {
    package let name = "checkpoint.key"
    package let period = Duration.seconds(1)

    package func steps(_ view: LeaderView) throws -> [LeaderStep] {
        view.state.keepsCopies ? try Self.steps(view.state, at: view.now, secret: view.secret) : []
    }

    /// The proposals that bring the keys up to date.
    ///
    /// An agent that is alone makes them before anything can be asked of it. So the key's entry stands in the log
    /// before that of any job, and whoever takes a checkpoint has read it.
    package static func steps(
        _ state: ClusterState,
        at time: Timestamp,
        secret: (Int) throws -> [UInt8]
    ) throws -> [LeaderStep] {
        let sending = try state.keyring.map { try GossipKeyring.decode($0.secret.bytes.span).sendingNumber }
        // An agent alone has no gossip yet; the key that it makes is the one of the first gossip key that there will
        // be.
        let gossipKey = sending ?? GossipKeyring.firstNumber
        var steps: [LeaderStep] = []
        // Sealed keys are made by the controller that seals them.
        if !state.sealsSecrets, let number = state.nextCheckpointKey(gossipKey: gossipKey) {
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
        let surplus = state.surplusCheckpointKeys(at: time)
        if !surplus.isEmpty { steps.append(.propose(.trust(.dropCheckpointKeys(numbers: surplus, time: time)))) }
        return steps
    }
}

extension ClusterState {
    /// Whether there are or were other nodes, and all of them know of copies.
    package var keepsCopies: Bool { has(.checkpointCopies) && (!isSingleNode || keyring != nil) }

    /// Whether one of these jobs has a checkpoint.
    package func hasCheckpoints(ofAny jobs: [JobID]) -> Bool { jobs.contains { job($0)?.catalog.isEmpty == false } }
}
