import SubsystemCore
package import JobModel
package import ClusterState
import Logging
import Raft
package import Replication
import TLS
import Transport

/// Manages the data keys (`checkpointKeys`), which encrypt checkpoints and job secrets.
///
/// Each key is wrapped with the public key of every voter, and the state calls such a wrapped copy a share. Each pass
/// adds the shares that voters lack. When a node is no longer a voter, its shares are removed and a new key is
/// generated. Later passes re-encrypt job environments and secrets with that key.
struct EncryptionController: LeaderController {
    let name = "secrets"
    let period = Duration.seconds(1)
    private let plan: EncryptionPlan
    /// The number of consecutive passes in which a node that is not a voter had a share.
    private var passesWithNonVoters = 0
    /// The number of passes for which a non-voter keeps its shares, because a new voter gets them before its promotion.
    private static let surplusPassLimit = 3

    init(keys: NodeKeyring) { plan = EncryptionPlan(keys: keys) }

    mutating func steps(_ view: LeaderView) throws -> [LeaderStep] {
        let state = view.state
        let group = view.group.membership
        let voters = (group.voters + group.outgoingVoters).map { state.publicEncryptionKey(of: $0.rawValue) }
        let recipients = Set(voters.compactMap(\.self))
        // Start encrypting only when every voter has published its key, or a voter would lose access to the secrets.
        guard recipients.contains(plan.keys.publicKey), state.encryptsSecrets || !voters.contains(nil) else {
            return []
        }
        passesWithNonVoters = plan.hasSurplusShares(state, recipients) ? passesWithNonVoters + 1 : 0
        let revokesOthers = passesWithNonVoters > Self.surplusPassLimit
        if revokesOthers { passesWithNonVoters = 0 }
        let next = try plan.nextKey(
            state,
            for: recipients,
            isForced: revokesOthers,
            at: view.now,
            secret: view.randomBytes
        )
        var commands: [SealingCommand] = []
        // Existing plaintext is encrypted only in the pass after the first key is created, so that the submissions that
        // were in flight are included.
        if state.encryptsSecrets {
            commands = try plan.shareCommands(state, for: recipients, revokesOthers: revokesOthers)
        }
        if next == nil { commands += try plan.environmentCommands(state) }
        let newKeySteps = next.map { [LeaderStep.propose(.sealing($0), notice: "checkpoint.key.made")] } ?? []
        var reencrypted: [Command] = []
        if next == nil {
            reencrypted =
                try plan.secretCommands(state).map(Command.secret) + plan.trashCommands(state).map(Command.trash)
        }
        return newKeySteps + commands.map { .propose(.sealing($0)) } + reencrypted.map { .propose($0) }
    }
}

/// Plans key rotation and re-encryption; data that this leader cannot decrypt is left unchanged.
struct EncryptionPlan: Sendable {
    let keys: NodeKeyring

    /// The most bytes that fit into one log entry once encrypted; also the budget of one pass.
    static let byteLimit = 760 << 10
    private static let jobsPerPass = 500

    /// Whether a node outside `recipients` has a share that this leader can remove.
    func hasSurplusShares(_ state: ClusterState, _ recipients: Set<String>) -> Bool {
        state.checkpointKeys.contains { keys.canDecrypt($0) && !$0.recipients.isSubset(of: recipients) }
    }

    /// Generates a key if this leader cannot unwrap the newest one, or if the gossip key was rotated.
    func nextKey(
        _ state: ClusterState,
        for recipients: Set<String>,
        isForced: Bool = false,
        at time: Timestamp,
        secret: (Int) throws -> [UInt8]
    ) throws -> SealingCommand? {
        let activeGossipKey = try state.keyring.map { try GossipKeyring.decode($0.secret.bytes.span).sendingNumber }
        let gossipKey = activeGossipKey ?? GossipKeyring.firstNumber
        let newest = state.checkpointKeys.last
        if let newest, state.encryptsSecrets, keys.canDecrypt(newest), newest.gossipKey == gossipKey, !isForced {
            return nil
        }
        let key = DecryptedKey(
            number: (newest?.number ?? 0) + 1,
            secret: SecretBytes(try secret(CheckpointKeys.byteCount))
        )
        return .addSealedKey(
            number: key.number,
            shares: try key.shares(for: recipients),
            gossipKey: gossipKey,
            time: time
        )
    }

    /// Gives the recipients a share of every key; `revokesOthers` also removes all other shares.
    func shareCommands(
        _ state: ClusterState,
        for recipients: Set<String>,
        revokesOthers: Bool
    ) throws -> [SealingCommand] {
        try state.checkpointKeys.compactMap { key in
            let wanted = revokesOthers ? recipients : recipients.union(key.recipients)
            guard wanted != key.recipients, let decrypted = keys.decrypt(key) else { return nil }
            return .shareKey(number: key.number, shares: try decrypted.shares(for: wanted))
        }
    }

    /// Encrypts the next batch of job environments and sensitive fields that are plaintext or use an older key.
    func environmentCommands(_ state: ClusterState) throws -> [SealingCommand] {
        guard let newest = state.checkpointKeys.last else { return [] }
        var jobs = state.jobs(notEncryptedWith: newest.number)
        if state.encryptsSecrets {
            let known = Set(jobs.map(\.id))
            jobs += state.jobs(in: .unencryptedFields).prefix(1000).filter { !known.contains($0.id) }
        }
        guard !jobs.isEmpty, let key = keys.decrypt(newest) else { return [] }
        var commands: [SealingCommand] = []
        var byteCount = 0
        for job in jobs where byteCount < Self.byteLimit && commands.count < Self.jobsPerPass {
            guard let values = keys.decryptValues(of: job, in: state), !Self.isTooLong(values) else { continue }
            var fields =
                state.encryptsSecrets && !job.hasEncryptedFields ? job.specification.sensitiveFields : []
            if Self.isTooLong(values + fields) { fields = [] }
            guard !fields.isEmpty || !values.isEmpty && job.sealedEnvironment?.key != key.number else { continue }
            var encrypted = try key.encrypt(
                values + fields,
                of: job.id,
                hasSensitiveFields: job.hasEncryptedFields || !fields.isEmpty
            )
            if state.hasNewestFormat {
                encrypted.layout =
                    fields.isEmpty ? job.sealedEnvironment?.layout ?? [] : job.specification.sensitiveLayout
            }
            byteCount += encrypted.box.utf8.count
            commands.append(.sealEnvironment(job: job.id, environment: encrypted))
        }
        return commands
    }

    static func isTooLong(_ values: [String]) -> Bool { values.reduce(0) { $0 + $1.utf8.count + 1 } > byteLimit }
}

extension NodeKeyring {
    /// The commands that must be committed before these members become voters; empty if they are already committed.
    ///
    /// A new voter can then decrypt the secrets even if the leader fails right after the promotion.
    package func commands(beforePromoting members: [UInt64], in state: ClusterState) throws -> [Command] {
        try commands(sharingWith: Set(members.compactMap(state.publicEncryptionKey(of:))), in: state)
    }

    /// The commands that add shares for these public keys to every key that this node can decrypt.
    func commands(sharingWith recipients: Set<String>, in state: ClusterState) throws -> [Command] {
        guard state.encryptsSecrets else { return [] }
        // Skip unencrypted keys, which the controller encrypts for all voters at once.
        return try EncryptionPlan(keys: self).shareCommands(state, for: recipients, revokesOthers: false).compactMap {
            command in
            guard case .shareKey(let number, _) = command, state.checkpointKey(number)?.shares != nil else {
                return nil
            }
            return .sealing(command)
        }
    }

    /// Sets up the keys of a single-node cluster, so that even its first job is encrypted.
    package func bootstrap(singleNode replica: Replica, as node: NodeID, at time: Timestamp) async throws {
        let state = await replica.state
        let member = replica.member.rawValue
        var commands: [SealingCommand?] = []
        if state.publicEncryptionKey(of: member) != publicKey {
            commands.append(.publishSealingKey(node: node, member: member, publicKey: publicKey))
        }
        commands.append(
            try EncryptionPlan(keys: self).nextKey(state, for: [publicKey], at: time) { try SecureRandom.bytes($0) }
        )
        try await replica.propose(commands.compactMap { $0.map(Command.sealing) })
    }
}
