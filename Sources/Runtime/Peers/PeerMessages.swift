package import AgentConfiguration
import AgentMessages
package import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
package import Raft
import SwiftProtobuf
import Transport

// The messages between agents, as Swift values; `proto/peer.proto` documents each field.

/// The reply to a forwarded proposal.
package enum ProposeReply: Sendable, Equatable {
    /// The commands are in the leader's log, ending at `index`; their outcomes are known once that entry is applied.
    case appended(term: UInt64, index: UInt64)
    /// Nothing was appended; names the leader if it is known.
    case notLeader(leader: NodeID?, address: PeerAddress?)
}

/// An agent's request to join the cluster.
///
/// Its node name, site and role come from its certificate.
package struct JoinRequest: Sendable, Equatable {
    /// The limits on the number of labels and on the bytes of each.
    static let labelLimits = (count: 64, byteCount: 256)

    /// The joining agent's advertised address.
    package var address: PeerAddress
    package var member: RaftMemberID
    /// The CPU capacity for jobs.
    package var capacity: VCPUCount
    package var memory: ByteCount
    /// The number of GPUs.
    package var deviceCount: Int
    /// The agent's release.
    package var version: String
    /// The newest state format that the agent supports.
    package var supportedFormat = ClusterState.newestVersion
    /// The node's labels, within `labelLimits`.
    package var labels: [String: String] = [:]

    package init(
        address: PeerAddress,
        member: RaftMemberID,
        capacity: VCPUCount,
        memory: ByteCount,
        deviceCount: Int,
        version: String,
        labels: [String: String] = [:]
    ) {
        self.address = address
        self.member = member
        self.capacity = capacity
        self.memory = memory
        self.deviceCount = deviceCount
        self.version = version
        self.labels = labels
    }
}

/// A member of the Raft group, with its address.
package struct PeerMember: Sendable, Equatable {
    package var node: NodeID
    package var member: RaftMemberID
    package var address: PeerAddress
    /// False for a learner.
    package var isVoter: Bool

    package init(node: NodeID, member: RaftMemberID, address: PeerAddress, isVoter: Bool) {
        self.node = node
        self.member = member
        self.address = address
        self.isVoter = isVoter
    }
}

/// The reply to a successful join.
package struct JoinReply: Sendable, Equatable {
    /// The members of the Raft group; a joining node that is not among them follows a view.
    package var members: [PeerMember]
    package var leader: NodeID?
    /// The encoded gossip keyring.
    package var keyring: [UInt8]
    /// The log index of the entry that added the new member.
    package var index: UInt64
    /// The ID of the cluster's history, which `godwitd recover` changes; see `ClusterState.lineage`.
    package var lineage: UInt64 = 0

    package init(members: [PeerMember], leader: NodeID? = nil, keyring: [UInt8], index: UInt64, lineage: UInt64 = 0) {
        self.members = members
        self.leader = leader
        self.keyring = keyring
        self.index = index
        self.lineage = lineage
    }
}

/// An agent's own report of its Raft status.
package struct PeerRuntimeStatus: Sendable, Equatable {
    /// The agent's Raft member ID; nil if it is not in a group yet.
    package var member: RaftMemberID?
    /// The latest Raft term that the agent knows.
    package var term: UInt64
    /// Whether the agent believes that it leads, without having asked a quorum.
    package var isLeader: Bool
    package var leader: NodeID?
    /// Log index of the last entry applied.
    package var appliedIndex: UInt64
    /// The agent's release.
    package var version: String
    /// The agent's wall-clock time.
    package var time: Timestamp
    /// Whether the agent knows that the caller was permanently removed from the cluster.
    package var isCallerRemoved = false
    /// The voters that the agent knows; empty if its release does not report them.
    package var voters: [RaftMemberID] = []
    /// Whether the agent has a view instead of the log.
    package var hasView = false
    /// The Raft group, if nodes outside it follow views; it is not sent.
    package var group: Raft.Membership?
    /// Whether the caller is outside that group.
    package var callerNeedsView = false
    package var leaderAddresses: [PeerAddress] = []
    /// When the agent's cluster was last recovered; the epoch if it never was.
    package var recoveredAt = Timestamp.epoch

    package init(
        member: RaftMemberID? = nil,
        term: UInt64,
        isLeader: Bool,
        leader: NodeID? = nil,
        appliedIndex: UInt64,
        version: String,
        time: Timestamp,
        isCallerRemoved: Bool = false
    ) {
        self.member = member
        self.term = term
        self.isLeader = isLeader
        self.leader = leader
        self.appliedIndex = appliedIndex
        self.version = version
        self.time = time
        self.isCallerRemoved = isCallerRemoved
    }
}

// MARK: Wire forms

/// Reads an address that another agent sent.
private func readAddress(_ text: String, of what: String) throws -> PeerAddress {
    do {
        return try PeerAddress(text)
    } catch {
        throw RPCFailure(.invalid, "the address of \(what) cannot be read: \(error.message)")
    }
}

extension ProposeReply {
    /// The wire message for a proposal of this many commands.
    func wire(commandCount: Int) -> WireProposeReply {
        .with { reply in
            switch self {
            case .appended(let term, let index):
                let bytes = stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: term >> $0) }
                reply.terms = Array(repeating: Data(bytes), count: commandCount)
                reply.index = index
            case .notLeader(let leader, let address):
                reply.notLeader = true
                reply.leader = leader?.rawValue ?? ""
                reply.leaderAddress = address?.text() ?? ""
            }
        }
    }

    /// Reads an answer to this many commands; throws `RPCFailure`.
    init(_ wire: WireProposeReply, commandCount: Int) throws {
        if wire.notLeader {
            self = .notLeader(
                leader: wire.leader.isEmpty ? nil : NodeID(rawValue: wire.leader),
                address: try? PeerAddress(wire.leaderAddress)
            )
        } else {
            guard wire.terms.count == commandCount else {
                throw RPCFailure(
                    .internal,
                    "the leader sent \(wire.terms.count) terms for \(commandCount) commands: upgrade the older agent"
                )
            }
            let term = wire.terms.first?.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            self = .appended(term: term ?? 0, index: wire.index)
        }
    }
}

extension JoinRequest {
    /// The wire message.
    var wire: WireJoinRequest {
        .with { request in
            request.address = address.text()
            request.member = member.rawValue
            request.capacityVcpus = capacity.rawValue
            request.memoryBytes = UInt64(max(0, memory.rawValue))
            request.deviceCount = UInt32(clamping: deviceCount)
            request.version = version
            request.speaks = UInt32(supportedFormat)
            request.labels = labels
        }
    }

    /// Reads a request; throws `RPCFailure` with code `invalid`.
    init(_ wire: WireJoinRequest) throws {
        guard wire.member != 0 else { throw RPCFailure(.invalid, "the request to join names no Raft member") }
        guard wire.capacityVcpus.isFinite, wire.capacityVcpus >= 0 else {
            throw RPCFailure(.invalid, "the request to join offers \(wire.capacityVcpus) vCPUs")
        }
        let limits = Self.labelLimits
        guard wire.labels.count <= limits.count,
            wire.labels.allSatisfy({ $0.key.utf8.count <= limits.byteCount && $0.value.utf8.count <= limits.byteCount })
        else {
            throw RPCFailure(
                .invalid,
                "the request to join has more than \(limits.count) labels, or one of more than \(limits.byteCount) bytes: the two agents' "
                    + "versions are incompatible; upgrade the older one"
            )
        }
        self.init(
            address: try readAddress(wire.address, of: "the node that wants to join"),
            member: RaftMemberID(rawValue: wire.member),
            capacity: VCPUCount(wire.capacityVcpus),
            memory: ByteCount(rawValue: Int64(clamping: wire.memoryBytes)),
            deviceCount: Int(wire.deviceCount),
            version: String(wire.version.prefix(64)),
            labels: wire.labels
        )
        // Agents that do not send this field support state format 6.
        supportedFormat = wire.speaks == 0 ? 6 : Int(wire.speaks)
    }
}

extension JoinReply {
    /// The wire message.
    var wire: WireJoinReply {
        .with { reply in
            reply.members = members.map { member in
                .with { wire in
                    wire.node = member.node.rawValue
                    wire.member = member.member.rawValue
                    wire.address = member.address.text()
                    wire.isVoter = member.isVoter
                }
            }
            reply.leader = leader?.rawValue ?? ""
            reply.keyring = Data(keyring)
            reply.index = index
            reply.lineage = lineage
        }
    }

    /// Reads an answer; throws `RPCFailure`.
    init(_ wire: WireJoinReply) throws {
        self.init(
            members: try wire.members.map { member in
                PeerMember(
                    node: NodeID(rawValue: member.node),
                    member: RaftMemberID(rawValue: member.member),
                    address: try readAddress(member.address, of: "node \(member.node)"),
                    isVoter: member.isVoter
                )
            },
            leader: wire.leader.isEmpty ? nil : NodeID(rawValue: wire.leader),
            keyring: [UInt8](wire.keyring),
            index: wire.index,
            lineage: wire.lineage
        )
    }
}

extension PeerRuntimeStatus {
    /// The wire message that answers a ping.
    func wire(nonce: UInt64) -> WirePeerPong {
        .with { pong in
            pong.nonce = nonce
            pong.member = member?.rawValue ?? 0
            pong.term = term
            pong.leads = isLeader
            pong.leader = leader?.rawValue ?? ""
            pong.applied = appliedIndex
            pong.version = version
            pong.timeUnixSeconds = time.seconds
            pong.callerLeft = isCallerRemoved
            pong.hasView_p = hasView
            pong.callerNeedsView = callerNeedsView
            pong.leaderAddresses = leaderAddresses.map { $0.text() }
            pong.recoveredUnixNanoseconds = recoveredAt.rawValue
            pong.voters = voters.map(\.rawValue)
        }
    }

    init(_ wire: WirePeerPong) {
        // The time comes from another machine, so it is clamped to the range that fits in 64 bits of nanoseconds.
        let seconds = wire.timeUnixSeconds.isFinite ? min(max(wire.timeUnixSeconds, -9e9), 9e9) : 0
        self.init(
            member: wire.member == 0 ? nil : RaftMemberID(rawValue: wire.member),
            term: wire.term,
            isLeader: wire.leads,
            leader: wire.leader.isEmpty ? nil : NodeID(rawValue: wire.leader),
            appliedIndex: wire.applied,
            version: wire.version,
            time: Timestamp(seconds: seconds),
            isCallerRemoved: wire.callerLeft
        )
        hasView = wire.hasView_p
        callerNeedsView = wire.callerNeedsView
        leaderAddresses = wire.leaderAddresses.compactMap { try? PeerAddress($0) }
        recoveredAt = Timestamp(rawValue: wire.recoveredUnixNanoseconds)
        voters = wire.voters.map(RaftMemberID.init(rawValue:))
    }
}
