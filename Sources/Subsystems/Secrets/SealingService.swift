import SubsystemCore
import JobModel
import ClusterState
import Logging
import Raft
import Replication
import ServiceLifecycle
import Storage

/// Maintains one agent's keys.
///
/// It publishes the public key, erases from the local log the secrets that the node may no longer read, and transfers
/// leadership if only another voter can decrypt a key.
actor SealingService: Service {
    private let secretManager: SecretManager
    private let store: any StateStoring
    private let logger: Logger
    /// The state's counter of requested log erasures as of the last pass, and the highest value carried out here.
    private var erasure = (wanted: 0, done: 0)
    private var failure: (text: String, retry: ContinuousClock.Instant)?
    private var nextTransfer = ContinuousClock.now

    /// The delay between erasures or leadership transfers, each of which stalls the log briefly.
    private static let retryDelay = Duration.seconds(30)

    init(secretManager: SecretManager, store: any StateStoring, logger: Logger) {
        self.secretManager = secretManager
        self.store = store
        self.logger = logger
    }

    nonisolated func run() async throws {
        await repeatUntilShutdown(every: .seconds(1), unless: secretManager.replica.idleBackoff) {
            await self.reconcile()
            return .cluster
        }
    }

    private func reconcile() async {
        do { try await secretManager.publishPublicKey() } catch {
            logger.debug("secrets.publish.failed", metadata: ["error": "\(error)"])
        }
        await erase()
        await transferLeadership()
    }

    private func erase() async {
        let wanted = await secretManager.replica.state.erasureCounter(on: secretManager.node)
        defer { erasure.wanted = wanted }
        // Wait until the counter is stable, because encrypting many jobs takes several passes.
        guard wanted > erasure.done, wanted == erasure.wanted else { return }
        if let failure, .now < failure.retry { return }
        do {
            if try await store.lastErasure() < wanted {
                try await secretManager.replica.eraseLog(noting: wanted)
                logger.notice("secrets.erased")
            }
            erasure.done = wanted
            failure = nil
        } catch {
            failure = (
                "The log of node \(secretManager.node) still holds secrets that it should delete. \(error)",
                .now + Self.retryDelay
            )
            logger.warning("secrets.erase.failed", metadata: ["error": "\(error)"])
        }
    }

    /// Transfers leadership if this leader has lost its key file.
    ///
    /// The next leader then encrypts the cluster's keys for this node's new key.
    private func transferLeadership() async {
        let replica = secretManager.replica
        guard await replica.leadingTerm != nil, nextTransfer <= .now else { return }
        for key in await replica.state.checkpointKeys where !secretManager.keys.canDecrypt(key) {
            let keyHolders = await secretManager.voters(ableToDecrypt: key)
            let peers = await replica.status.peers.filter { $0.lastContact + .seconds(1) > replica.clock() }
            guard let next = peers.first(where: { keyHolders.contains($0.id) }) else { continue }
            nextTransfer = .now + Self.retryDelay
            logger.notice("secrets.lead.left", metadata: ["key": "\(key.number)"])
            return await replica.transferLeadership(to: next.id)
        }
    }

    func problems() async -> [String] {
        let state = await secretManager.replica.state
        // A view does not say who can decrypt a key.
        if state.isView { return [failure?.text].compactMap(\.self) }
        guard state.encryptsSecrets, let newest = state.checkpointKeys.last else { return [] }
        var undecryptable: [CheckpointKey] = []
        for key in state.checkpointKeys where !secretManager.keys.canDecrypt(key) {
            if await secretManager.voters(ableToDecrypt: key).isEmpty { undecryptable.append(key) }
        }
        let oversizeProblem = state.jobs(notEncryptedWith: newest.number).first {
            !$0.state.isFinal && EncryptionPlan.isTooLong($0.specification.environment.map(\.value))
        }.map { "The environment of \($0.specification.name) is too long to be encrypted; give it a file instead." }
        return [
            failure?.text, secretManager.keys.undecryptableJobsMessage(of: undecryptable, in: state), oversizeProblem,
        ]
        .compactMap(\.self)
    }
}
