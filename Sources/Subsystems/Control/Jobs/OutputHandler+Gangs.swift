import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import NIO
import Peers
import Replication
import SubsystemCore
import SwiftProtobuf
import Synchronization
import Transport
import Waiting

// The merged output of a gang, which is a multi-node job whose members each have their own log.
extension OutputHandler {
    /// Sends the logs of all members merged by time; with `follow`, it then streams new lines.
    func sendOutput(ofGang gang: JobRecord, _ request: WireJobLogsRequest, _ call: RPCCall) async throws {
        let members = try await replica.members(of: gang)
        let merger = LogMerger(sources: members.count, tail: Int(request.tailLines)) { lines in
            try await call.send(.with { $0.lines = lines } as WireJobLogsReply)
        }
        var pastLinesRequest = request
        pastLinesRequest.follow = false
        var positions: [JobID: MemberSink.Position] = [:]
        var firstFailure: RPCFailure?
        try await withThrowingTaskGroup(of: (JobID, MemberSink.Position, RPCFailure?).self) {
            [pastLinesRequest] group in
            for (source, member) in members.enumerated() {
                group.addTask(name: "logs.member") {
                    let sink = MemberSink(of: member) { try await merger.add($0, from: source) }
                    var failure: RPCFailure?
                    do {
                        try await sendOutput(
                            of: member,
                            pastLinesRequest,
                            RPCCall(request: call.request, deadline: call.deadline, sink: sink)
                        )
                    } catch let error as RPCFailure { failure = error }
                    try await merger.close(source)
                    return (member.id, sink.position, failure)
                }
            }
            for try await (id, position, failure) in group {
                positions[id] = position
                // With `--tail` the count may be too low, so treat every line with the last timestamp as sent.
                if request.tailLines > 0 { positions[id]?.count = .max }
                firstFailure = firstFailure ?? failure
            }
        }
        try await merger.finish()
        if request.follow, !gang.state.isFinal { return try await follow(gang.id, after: positions, request, call) }
        if let firstFailure { throw firstFailure }
    }

    /// Follows each member's log on every node where it is placed, until the gang has ended.
    private func follow(
        _ id: JobID,
        after positions: [JobID: MemberSink.Position],
        _ request: WireJobLogsRequest,
        _ call: RPCCall
    ) async throws {
        let sendLock = AsyncMutex(limit: 16 * GangSettings.memberCountRange.upperBound)
        try await withThrowingDiscardingTaskGroup { group in
            var followedNodes: [JobID: Set<NodeID>] = [:]
            while let gang = try await replica.job(id) {
                for member in try await replica.members(of: gang) {
                    guard let memberNode = member.node,
                        followedNodes[member.id, default: []].insert(memberNode).inserted
                    else {
                        continue
                    }
                    group.addTask(name: "logs.follow") {
                        try await follow(member, on: memberNode, after: positions[member.id] ?? .init(), request, call)
                        {
                            lines in
                            try await sendLock.run {
                                try await call.send(.with { $0.lines = lines } as WireJobLogsReply)
                            }
                        }
                    }
                }
                if gang.state.isFinal { break }
                try await Task.sleep(for: .milliseconds(200))
            }
        }
    }

    private func follow(
        _ member: JobRecord,
        on memberNode: NodeID,
        after start: MemberSink.Position,
        _ request: WireJobLogsRequest,
        _ call: RPCCall,
        emit: @escaping @Sendable ([WireLogLine]) async throws -> Void
    ) async throws {
        var nodeRequest = request
        var position = start
        nodeRequest.job.nameOrID = member.id.rawValue
        nodeRequest.tailLines = 0
        while true {
            let sink = MemberSink(of: member, after: position, emit)
            guard memberNode != node.node, let others = otherNodes?.fanOut(for: call) else {
                return try await sendLocalOutput(
                    of: member,
                    nodeRequest,
                    RPCCall(request: call.request, deadline: call.deadline, sink: sink)
                )
            }
            let isLastTry = await replica.state.job(member.id)?.state.isFinal ?? true
            do {
                return try await others.streamReplies(.jobLogs, nodeRequest, to: memberNode, until: call.deadline, sink)
            } catch let failure as RPCFailure where failure.code != .cancelled {
                // The gang can outlive a lost node, so retry and finally mark a gap instead of failing.
                guard !isLastTry else {
                    var gap = WireLogLine.gap(on: memberNode, at: position.time)
                    if let number = sink.number { gap.member = number }
                    return try await emit([gap])
                }
                position = sink.position
                try await Task.sleep(for: .seconds(1))
            }
        }
    }
}

/// Marks a member's lines with its number, and leaves out those that were sent before.
private final class MemberSink: RPCSink {
    /// A position in a log: the last line's timestamp, and the number of consecutive lines with that timestamp.
    struct Position {
        var time = 0.0
        var count = 0
    }

    private let emit: @Sendable ([WireLogLine]) async throws -> Void
    let number: UInt32?
    /// Lines up to `repeated` were sent by an earlier stream, and are skipped.
    private let progress: Mutex<(sent: Position, repeated: Position?)>

    var position: Position { progress.withLock { $0.sent } }

    init(
        of member: JobRecord,
        after position: Position = Position(),
        _ emit: @escaping @Sendable ([WireLogLine]) async throws -> Void
    ) {
        number = member.specification.memberCount > 1 ? member.index.map { UInt32($0) } : nil
        progress = Mutex((position, position))
        self.emit = emit
    }

    /// A stream of lines has no final reply.
    func reply(_ bytes: ByteBuffer) {}

    func send(_ bytes: ByteBuffer) async throws {
        var lines = try WireJobLogsReply(serializedBytes: bytes.readableBytesSpan).lines.filter {
            isNew(at: $0.timeUnixSeconds)
        }
        if let number { for index in lines.indices { lines[index].member = number } }
        if !lines.isEmpty { try await emit(lines) }
    }

    private func isNew(at time: Double) -> Bool {
        progress.withLock { progress in
            if let repeated = progress.repeated, time < repeated.time || time == repeated.time && repeated.count > 0 {
                if time == repeated.time { progress.repeated?.count -= 1 }
                return false
            }
            progress = (Position(time: time, count: time == progress.sent.time ? progress.sent.count + 1 : 1), nil)
            return true
        }
    }
}
