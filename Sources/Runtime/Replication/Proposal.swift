package import JobModel
import ClusterState
package import Raft
import Storage

/// A command in the log, tagged so that its proposer recognises it when it is applied.
///
/// Layout: the version byte 1, the proposer and the number as 8 big-endian bytes each, then the command encoded by
/// `StateCoding`. A command that is too long for an entry has version byte 2 and is compressed by `PackedParts`, which
/// requires state format 10.
struct LoggedCommand {
    var proposer: RaftMemberID
    /// The proposer's sequence number.
    ///
    /// Each run of the agent uses a different range.
    var number: UInt64
    var command: Command

    /// The maximum uncompressed size of a command, because decoding it delays later entries on every member.
    static let commandByteLimit = 4 << 20
    private static let version: UInt8 = 1
    private static let compressedVersion: UInt8 = 2
    private static let headerBytes = 17

    init(proposer: RaftMemberID, number: UInt64, command: Command) {
        self.proposer = proposer
        self.number = number
        self.command = command
    }

    init(decoding bytes: [UInt8], with features: StateExtension) throws {
        guard bytes.count > Self.headerBytes, [Self.version, Self.compressedVersion].contains(bytes[0]) else {
            throw StorageError(
                .tooNew,
                "The replicated log holds a command of a format that this version of godwitd does not know: upgrade this agent."
            )
        }
        proposer = RaftMemberID(rawValue: Self.number(in: bytes[1..<9]))
        number = Self.number(in: bytes[9..<17])
        let body = Array(bytes[Self.headerBytes...])
        guard bytes[0] == Self.compressedVersion else {
            command = try StateCoding.decode(Command.self, from: body, userInfo: features.userInfo)
            return
        }
        guard Self.number(in: body.dropFirst().prefix(4)) <= Self.commandByteLimit,
            var parts = PackedParts(reading: body),
            let unpacked = try parts.next(Command.self, userInfo: features.userInfo)
        else { throw StorageError(.damaged, "The replicated log holds a compressed command that is damaged.") }
        command = unpacked
    }

    /// Encodes the command, and compresses it if it exceeds an entry.
    ///
    /// The result may still be too long.
    ///
    /// `reservedBytes` reserves bytes for data that is added to the command later.
    func encoded(reservedBytes: Int = 0) throws -> [UInt8] {
        var bytes = [Self.version]
        var body = try StateCoding.encode(command)
        let isLong = Self.headerBytes + body.count + reservedBytes > RaftConfiguration.absoluteProposalByteLimit
        if isLong, body.count + reservedBytes <= Self.commandByteLimit {
            var parts = PackedParts()
            try parts.append(command)
            bytes = [Self.compressedVersion]
            body = parts.bytes
        }
        for value in [proposer.rawValue, number] {
            for shift in stride(from: UInt64(56), through: 0, by: -8) { bytes.append(UInt8(value >> shift & 0xff)) }
        }
        return bytes + body
    }

    private static func number(in bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }
}

/// A caller that waits until its commands are applied on this node.
final class ProposalWaiter {
    let numbers: Range<UInt64>
    var deadline: ContinuousClock.Instant
    var outcomes: [Outcome] = []
    /// The commands' position in the log, once the leader has reported it.
    var position: RaftLogPosition?
    private var continuation: CheckedContinuation<[Outcome], any Error>?

    init(
        _ numbers: Range<UInt64>,
        deadline: ContinuousClock.Instant,
        _ continuation: CheckedContinuation<[Outcome], any Error>
    ) {
        self.numbers = numbers
        self.deadline = deadline
        self.continuation = continuation
    }

    var isComplete: Bool { outcomes.count == numbers.count }

    func resume(with result: Result<[Outcome], any Error>) {
        continuation?.resume(with: result)
        continuation = nil
    }
}

/// Batches the proposals that are forwarded to one leader while earlier calls are in flight.
///
/// With a hundred concurrent clients, batching saves most calls between agents and lets the leader append more entries
/// per write.
struct ForwardQueue {
    /// Proposals of one waiter, encoded.
    typealias QueuedProposal = (encoded: [[UInt8]], waiter: ProposalWaiter)

    private var waiting: [QueuedProposal] = []
    private var callsInFlight = 0

    /// The limit on calls in flight, which lets a second batch travel while the leader handles the first.
    private static let callLimit = 2
    /// The maximum bytes and waiters per call.
    ///
    /// A larger proposal is sent in a call of its own.
    private static let batchLimits = (byteCount: 256 << 10, count: 256)

    var isIdle: Bool { waiting.isEmpty && callsInFlight == 0 }

    mutating func append(_ forwarded: QueuedProposal) { waiting.append(forwarded) }

    /// The next batch; the caller must record the end of the call that sends it.
    ///
    /// It is empty if nothing is queued or the limit on calls in flight is reached.
    mutating func takeBatch() -> [QueuedProposal] {
        guard callsInFlight < Self.callLimit, !waiting.isEmpty else { return [] }
        var byteCount = 0
        let count = waiting.prefix(Self.batchLimits.count).prefix { forwarded in
            byteCount += forwarded.encoded.reduce(0) { $0 + $1.count }
            return byteCount <= Self.batchLimits.byteCount
        }.count
        let taken = Array(waiting.prefix(max(1, count)))
        waiting.removeFirst(taken.count)
        callsInFlight += 1
        return taken
    }

    /// Records that a call has been answered, or was given up.
    mutating func recordCallEnd() { callsInFlight -= 1 }

    /// Removes and returns the unsent proposals after a change of leader.
    mutating func removeUnsent() -> [ProposalWaiter] {
        defer { waiting = [] }
        return waiting.map(\.waiter)
    }
}

/// Another leader has overwritten the proposals; those without an outcome are safe to propose again.
struct LostProposal: Error {
    var outcomes: [Outcome]
}

/// This agent's pending proposals by command number, and its queues for forwarding them.
///
/// Each waiter is resumed exactly once, with its outcomes or with an error.
struct PendingProposals {
    private var waiters: [UInt64: ProposalWaiter] = [:]
    private var forwardQueues: [RaftMemberID: ForwardQueue] = [:]
    private var nextNumber: UInt64

    /// `seed` must differ at every start of the agent, so that command numbers are not reused.
    init(seed: UInt64) { nextNumber = seed &* 0x9E37_79B9_7F4A_7C15 }

    var isEmpty: Bool { waiters.isEmpty }

    /// Allocates unused command numbers.
    mutating func allocateNumbers(_ count: Int) -> Range<UInt64> {
        defer { nextNumber &+= UInt64(count) }
        return nextNumber..<nextNumber &+ UInt64(count)
    }

    mutating func add(_ waiter: ProposalWaiter) {
        for number in waiter.numbers { waiters[number] = waiter }
    }

    mutating func complete(_ waiter: ProposalWaiter, with result: Result<[Outcome], any Error>) {
        for number in waiter.numbers { waiters[number] = nil }
        waiter.resume(with: result)
    }

    /// Fails every waiter.
    mutating func failAll(with error: any Error) {
        for waiter in waiters.values { waiter.resume(with: .failure(error)) }
        waiters = [:]
    }

    /// Passes the outcome of one of this agent's commands to its waiter.
    mutating func recordOutcome(_ number: UInt64, _ outcome: Outcome) {
        guard let waiter = waiters[number] else { return }
        waiter.outcomes.append(outcome)
        if waiter.isComplete { complete(waiter, with: .success(waiter.outcomes)) }
    }

    /// Tells proposers whose place in the log was taken by another entry to try again.
    mutating func failOverwritten(appliedThrough applied: LogIndex) {
        for waiter in waiters.values {
            guard let position = waiter.position, position.lastIndex <= applied else { continue }
            complete(waiter, with: .failure(LostProposal(outcomes: waiter.outcomes)))
        }
    }

    /// Fails the waiters whose deadline has passed.
    mutating func failExpired(at now: ContinuousClock.Instant, with error: @autoclosure () -> any Error) {
        for waiter in waiters.values where waiter.deadline <= now { complete(waiter, with: .failure(error())) }
    }

    /// Caps every waiter's deadline.
    func shortenTimeouts(until deadline: ContinuousClock.Instant) {
        for waiter in waiters.values { waiter.deadline = min(waiter.deadline, deadline) }
    }

    // MARK: Forwarding to the leader

    mutating func enqueue(_ forwarded: ForwardQueue.QueuedProposal, for leader: RaftMemberID) {
        forwardQueues[leader, default: ForwardQueue()].append(forwarded)
    }

    /// Returns the next batch for a leader.
    ///
    /// Unless it is empty, the caller must call `callEnded` after sending it.
    mutating func takeBatch(for leader: RaftMemberID) -> [ForwardQueue.QueuedProposal] {
        forwardQueues[leader]?.takeBatch() ?? []
    }

    /// Records that a call to a leader has been answered.
    mutating func callEnded(_ leader: RaftMemberID) {
        forwardQueues[leader]?.recordCallEnd()
        if forwardQueues[leader]?.isIdle == true { forwardQueues[leader] = nil }
    }

    /// Fails the proposals that are queued for any other member, so that they are retried.
    mutating func handleLeaderChange(_ leader: RaftMemberID) {
        for other in forwardQueues.keys where other != leader {
            for waiter in forwardQueues[other]?.removeUnsent() ?? [] {
                complete(waiter, with: .failure(ForwardingError.notAppended("another member leads now")))
            }
        }
    }
}

/// A proposal has failed, or its outcome is unknown.
package struct ReplicationError: Error, CustomStringConvertible {
    /// Whether the change may still be made.
    package var isOutcomeUnknown: Bool
    package var description: String
}

/// One member's view of the Raft group.
package struct ReplicaStatus: Sendable {
    package var member: RaftMemberID
    package var term: Term
    /// The leader of the term, as far as known.
    package var leader: RaftMemberID?
    package var membership: Raft.Membership
    /// Whether this member is the whole group, and has no workers either.
    package var isAlone: Bool
    /// Whether this node has a view; `membership` is then what the leader last reported.
    package var isView = false
    package var applied: LogIndex
    package var committed: LogIndex
    package var lastIndex: LogIndex
    /// When a leader with a quorum was last known to exist.
    package var lastLeaderContact: ContinuousClock.Instant?
    /// The time after which a lack of messages from the leader counts as silence.
    ///
    /// It is later than the last contact if an idle cluster has announced a longer interval between messages.
    var leaderSilenceStart: ContinuousClock.Instant?
    /// The replication status of the other members, if this one leads.
    package var peers: [PeerStatus]
    /// Why this member has stopped applying entries; nil if it has not.
    var haltReason: String?

    /// Whether this member leads.
    package var isLeader: Bool { leader == member }

    /// Whether this member leads or has heard from a leader in the last three seconds, excluding announced idle pauses.
    package func hasLeaderContact(at now: ContinuousClock.Instant) -> Bool {
        isLeader || [lastLeaderContact, leaderSilenceStart].contains { $0.map { now < $0 + .seconds(3) } == true }
    }
}
