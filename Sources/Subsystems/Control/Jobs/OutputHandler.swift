import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Jobs
import Methods
import NIO
import Peers
import Replication
import SubsystemCore
import SwiftProtobuf
import Synchronization
import TLS
import Transport

/// Answers `job logs`, with the output from every node that ran the job.
struct OutputHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let containerLogs: any LogSource
    /// Nil in an agent with simulated containers.
    var copies: OutputCopyReader?
    let otherNodes: PeerQueries?
    let now: @Sendable () -> Timestamp

    /// How often a worker checks grants during a stream, for which it must ask a full replica.
    private static let workerCheckPeriod = Duration.seconds(1)
    private static let startCheckPeriod = Duration.milliseconds(100)

    var routes: [Route] {
        [Route(streaming: .jobLogs, logs)]
    }

    func logs(_ request: WireJobLogsRequest, _ replies: Replies<WireJobLogsReply>) async throws {
        var (record, history) = try await resolve(request.job.nameOrID, for: replies.call)
        try record.requireRunnable()
        guard request.tailLines <= LogQuery.tailLimit else {
            throw RPCFailure(
                .invalid,
                "\(request.tailLines) lines are more than the \(LogQuery.tailLimit) that --tail can ask for; leave it out to get everything "
                    + "from the beginning"
            )
        }
        do { _ = try record.specification.extraContainer(named: request.container) } catch {
            throw RPCFailure(.invalid, "\(error)")
        }
        let call = replies.call
        var request = request
        // Only the owner may hold a job back.
        if call.peer.node == nil, call.user != record.submitter { request.isFollower = false }
        if request.follow, record.node == nil, !record.state.isFinal, !record.role.isGang {
            // Which node has the output is known only when the job starts.
            while let job = await replica.state.job(record.id), job.node == nil, !job.state.isFinal {
                try await Task.sleep(for: Self.startCheckPeriod)
            }
            (record, history) = try await resolve(record.id.rawValue, for: call)
        }
        guard record.specification.usesDatasets else {
            return try await sendOutput(of: record, request, call, history: history)
        }
        // Check access before each message, since a dataset grant may end while the log is being followed.
        let replicas = FullReplicas.current
        let nextCheck = Mutex(ContinuousClock.now)
        let sink = CheckedSink(call.sink) { [record] in
            guard nextCheck.withLock({ $0 <= .now }) else { return }
            try await replica.requireDatasetAccess(to: record, for: call.request, at: now())
            if replicas != nil { nextCheck.withLock { $0 = .now + Self.workerCheckPeriod } }
        }
        try await sink.check()
        let checkedCall = RPCCall(request: call.request, deadline: call.deadline, sink: sink)
        try await sendOutput(of: record, request, checkedCall, history: history)
    }

    /// Resolves a job; a worker asks a full replica, which also knows archived jobs and a job's earlier nodes.
    private func resolve(_ reference: String, for call: RPCCall) async throws -> (JobRecord, JobNodeHistory?) {
        guard let replicas = FullReplicas.current else { return (try await replica.resolve(reference), nil) }
        let inView = try? await replica.state.resolve(reference, for: .present)
        if let inView, call.peer.node != nil { return (inView, nil) }
        do {
            let (record, history) = try await replicas.job(reference, for: call.peer.viewer)
            // The end of a followed log is read from the view, which may be a moment behind.
            if !record.state.isFinal, record.node == node.node {
                try await replica.wait(within: .seconds(3)) { $0.job(record.id) != nil }
            }
            return (record, history)
        } catch let failure as RPCFailure where failure.code == .unavailable {
            guard let inView else { throw failure }
            let partial = StaleReplySink(call.sink, leaderlessFor: .zero, isPartial: true)
            try await partial.send(ByteBuffer())
            return (inView, nil)
        }
    }

    /// Sends a job's log from each node that ran it, in order.
    ///
    /// All available lines are sent first. It then throws if a node that is known to have lines did not answer.
    func sendOutput(
        of record: JobRecord,
        _ request: WireJobLogsRequest,
        _ call: RPCCall,
        history: JobNodeHistory? = nil
    ) async throws {
        if let callingNode = call.peer.node, !record.isReportable(by: callingNode),
            await !replica.isVoter(callingNode)
        {
            throw RPCFailure(
                .forbidden,
                "node \(callingNode) does not hold job '\(record.specification.name)', and its output needs a user with the read role; "
                    + "ask the cluster's administrator for an invitation with that role (`godwit user invite NAME --role read`)"
            )
        }
        try await replica.requireResidency(of: record, on: node.node, for: call)
        if record.role.isGang { return try await sendOutput(ofGang: record, request, call) }
        let nodeHistory = if let history { history } else { try await replica.nodeHistory(of: record, forOutput: true) }
        if !request.noStderr, otherNodes?.fanOut(for: call) != nil { try await warn(ofUnfetched: nodeHistory, call) }
        guard let others = otherNodes?.fanOut(for: call), let last = nodeHistory.periods.last,
            nodeHistory.nodes != [node.node] || copies?.hasLostLogs(of: record) == true
        else {
            try await sendLocalOutput(of: record, request, call)
            if request.follow { try await requireEnd(of: record, on: node.node, for: call) }
            return
        }
        var missing: [(node: NodeID, why: RPCFailure)] = []
        // Probe the nodes concurrently, so that the timeouts of unreachable ones do not add up.
        let unreachable = await others.unreachable(among: nodeHistory.nodes.filter { $0 != node.node })
        func read(_ place: NodeID, _ nodeRequest: WireJobLogsRequest, _ sink: any RPCSink) async throws {
            let hasSent = Mutex(false)
            do {
                if place == node.node {
                    let call = RPCCall(request: call.request, deadline: call.deadline, sink: sink)
                    try await sendLocalOutput(of: record, nodeRequest, call)
                } else if let probeFailure = unreachable[place] {
                    throw probeFailure
                } else {
                    let sink = CheckedSink(sink) { hasSent.withLock { $0 = true } }
                    try await others.streamReplies(.jobLogs, nodeRequest, to: place, until: call.deadline, sink)
                }
            } catch let failure as RPCFailure
                where failure.code != .cancelled && (place != node.node || failure.reason.code == .outputLost)
            {
                // After lines from the node itself, the copy would repeat them.
                let hasBegun = hasSent.withLock { $0 }
                let copied = hasBegun ? nil : await sendCopy(of: record, from: place, nodeRequest, sink)
                // A container's log is copied when it ends, so the copy lacks one that the node took with it.
                let isComplete =
                    place == last.node
                    ? record.state.isFinal && copied ?? 0 >= record.incarnation.rawValue
                    : copied != nil && !nodeHistory.lostNodes.contains(place)
                if isComplete { return }
                if nodeHistory.nodesWithData.contains(place) {
                    if !missing.contains(where: { $0.node == place }) { missing.append((place, failure)) }
                } else if nodeHistory.lostNodes.contains(place), !nodeRequest.noStderr {
                    // Mark the gap, as for a rotated log. The request does not fail.
                    let line = WireLogLine.gap(
                        on: place,
                        at: nodeHistory.periods.last { $0.node == place }?.since.seconds ?? 0
                    )
                    let reply = WireJobLogsReply.with { $0.lines = [line] }
                    try await sink.send(ByteBuffer(bytes: try reply.serializedBytes() as [UInt8]))
                }
            }
        }
        let sent = SentLines()
        var nodeRequest = request
        nodeRequest.job.nameOrID = record.id.rawValue
        nodeRequest.follow = false
        if request.tailLines > 0 {
            // Order the lines by period, as in the whole log. A node that was lost may have written until later.
            var tail: [(period: Int, line: WireLogLine)] = []
            for place in nodeHistory.nodes {
                let buffer = BufferingSink()
                try await read(place, nodeRequest, buffer)
                let unsent = sent.unsent(buffer.all, from: place)
                for (index, stay) in nodeHistory.periods.enumerated() where stay.node == place {
                    let lines = unsent.filter { NodePeriodSink.contains(stay, $0) }
                    let position = tail.firstIndex { $0.period > index } ?? tail.endIndex
                    tail.insert(contentsOf: lines.map { (period: index, line: $0) }, at: position)
                }
                tail = Array(tail.suffix(wholeLines: Int(request.tailLines)) { $0.line.isPartial })
            }
            // With `follow`, the lines of the last period count towards the tail, but are streamed below.
            let lines = tail.filter { !request.follow || $0.period < nodeHistory.periods.count - 1 }.map(\.line)
            if !lines.isEmpty { try await call.send(.with { $0.lines = lines } as WireJobLogsReply) }
            if request.follow {
                // The tail began before that period, so none of its lines may be skipped.
                if !lines.isEmpty, !missing.contains(where: { $0.node == last.node }) { nodeRequest.tailLines = 0 }
                missing.removeAll { $0.node == last.node }
                nodeRequest.follow = true
                try await read(last.node, nodeRequest, NodePeriodSink(period: last, sent: sent, sink: call.sink))
            }
        } else {
            for stay in nodeHistory.periods.dropLast() {
                try await read(stay.node, nodeRequest, NodePeriodSink(period: stay, sent: sent, sink: call.sink))
            }
            nodeRequest.follow = request.follow
            try await read(last.node, nodeRequest, NodePeriodSink(period: last, sent: sent, sink: call.sink))
        }
        if !missing.isEmpty { throw Self.missingOutput(of: record, missing, await replica.state) }
        if request.follow { try await requireEnd(of: record, on: last.node, for: call) }
    }

    /// Sends another node's copy of what a job has logged on a node, and returns the last incarnation in it.
    private func sendCopy(
        of record: JobRecord,
        from place: NodeID,
        _ request: WireJobLogsRequest,
        _ sink: any RPCSink
    ) async -> UInt32? {
        guard let copies, let copy = await copies.findLogs(of: record, from: place) else { return nil }
        do {
            try await copies.read(copy, of: record.id, request) {
                try await sink.send(ByteBuffer(bytes: try $0.serializedBytes() as [UInt8]))
            }
            return copy.incarnation
        } catch { return nil }
    }

    /// Throws unless a followed job has ended on the node whose log was sent, so that the client connects again.
    private func requireEnd(of record: JobRecord, on followedNode: NodeID, for call: RPCCall) async throws {
        guard !record.state.isFinal, call.peer.node == nil else { return }
        // The job's node may know of the end a moment before this one.
        try await replica.wait(within: .seconds(3)) { Self.hasLeft(followedNode, $0.job(record.id)) }
        let latest: JobRecord
        if let job = await replica.state.job(record.id) {
            latest = job
        } else {
            do {
                latest = try await resolve(record.id.rawValue, for: call).0
            } catch let failure as RPCFailure where failure.code == .notFound {
                return
            } catch let refusal as Refusal where refusal.code == .notFound {
                return
            }
        }
        let current = latest.node ?? followedNode
        if latest.state.isFinal, current == followedNode { return }
        let news = current == followedNode ? "has not ended yet" : "has moved to node \(current)"
        // Only the client may repeat the call, because only it can skip the lines that it has.
        throw RPCFailure(.unavailable, "job '\(record.specification.name)' \(news)")
    }

    /// Whether a job writes no more output on a node; a job that is missing has been archived, or has left the view.
    private static func hasLeft(_ node: NodeID, _ job: JobRecord?) -> Bool {
        guard let job else { return true }
        // The members of a gang are followed on all their nodes at once.
        return job.state.isFinal || job.gangID == nil && job.node ?? node != node
    }

    /// Warns of machines that were stopped before their output was fetched.
    ///
    /// Otherwise a new machine with the same name would just report an empty log.
    private func warn(ofUnfetched nodeHistory: JobNodeHistory, _ call: RPCCall) async throws {
        for stay in nodeHistory.periods where nodeHistory.unfetchedNodes.contains(stay.node) {
            let text = "godwit: machine \(stay.node) was stopped before its output was fetched, so lines may be missing"
            var line = WireLogLine.gap(on: stay.node, at: stay.since.seconds)
            line.text = Data(text.utf8)
            try await call.send(.with { $0.lines = [line] } as WireJobLogsReply)
        }
    }

    func sendLocalOutput(of record: JobRecord, _ request: WireJobLogsRequest, _ call: RPCCall) async throws {
        if copies?.hasLostLogs(of: record) == true {
            throw RPCFailure(.notFound, "node \(node.node) had another disk then", reason: Reason(.outputLost))
        }
        var query = LogQuery(job: record.id)
        query.tailLineCount = request.tailLines == 0 ? nil : Int(request.tailLines)
        query.container = try record.specification.extraContainer(named: request.container)?.name
        query.follows = request.follow
        query.includesOutput = !request.noStdout
        query.includesErrors = !request.noStderr
        query.isFollower = request.isFollower
        query.receipt = request.receipt
        let replica = replica
        let here = node.node
        try await containerLogs.read(query, isOver: { await Self.hasLeft(here, replica.state.job(record.id)) }) {
            lines in
            // Check data residency again: a job can inherit a site restriction later, from a dependency or a volume.
            if request.follow, let job = await replica.state.job(record.id) {
                try await replica.requireResidency(of: job, on: node.node, for: call)
            }
            var message = WireJobLogsReply()
            message.lines = lines
            try await call.send(message)
        }
    }

    /// The error that names the nodes with unreadable output, and says whether it is lost for good.
    private static func missingOutput(
        of record: JobRecord,
        _ missing: [(node: NodeID, why: RPCFailure)],
        _ state: ClusterState
    ) -> RPCFailure {
        let departedNodes = missing.filter {
            $0.why.reason.code == .outputLost || state.node($0.node).map { $0.state == .left } ?? !state.isView
        }
        let name = record.specification.name
        guard departedNodes.count < missing.count else {
            let names = departedNodes.map(\.node.rawValue).joined(separator: " and ")
            let remedy = record.state.isFinal ? "; `godwit job restart \(record.id)` runs the job again" : ""
            return RPCFailure(
                .notFound,
                "the output of '\(name)' on \(names) is lost: \(names) has left the cluster or has a new disk, and no "
                    + "other node has a copy\(remedy)",
                reason: Reason(.outputLost)
            )
        }
        let unreachable = missing.filter { one in !departedNodes.contains { $0.node == one.node } }[0]
        return RPCFailure(
            .unavailable,
            "the output of '\(name)' on \(unreachable.node) cannot be read now, because \(unreachable.node) does not answer (\(unreachable.why.message)); "
                + "the output can be read when the node is back"
        )
    }
}

extension WireLogLine {
    /// A placeholder line for the output on a lost node.
    static func gap(on node: NodeID, at seconds: Double) -> WireLogLine {
        let text = "godwit: what the job wrote on node \(node) is missing here until that node is back"
        return .with {
            $0.text = Data(text.utf8)
            $0.isStderr = true
            $0.isGap = true
            $0.timeUnixSeconds = seconds
        }
    }
}

/// Buffers log lines until the tail can be chosen; the request's `tailLines` bounds them.
private final class BufferingSink: RPCSink {
    private let lines = Mutex<[WireLogLine]>([])
    var all: [WireLogLine] { lines.withLock { $0 } }
    func reply(_ bytes: ByteBuffer) {
        guard let reply = try? WireJobLogsReply(serializedBytes: bytes.readableBytesSpan) else { return }
        lines.withLock { $0 += reply.lines }
    }
    func send(_ bytes: ByteBuffer) async throws { reply(bytes) }
}

/// Forwards only the lines that a job wrote during one uninterrupted period on a node.
private struct NodePeriodSink: RPCSink {
    let period: JobNodeHistory.NodePeriod
    let sent: SentLines
    let sink: any RPCSink

    static func contains(_ stay: JobNodeHistory.NodePeriod, _ line: WireLogLine) -> Bool {
        line.timeUnixSeconds >= stay.from?.seconds ?? -.infinity
            && line.timeUnixSeconds < stay.until?.seconds ?? .infinity
    }

    private func filtered(_ bytes: ByteBuffer) -> ByteBuffer? {
        guard var reply = try? WireJobLogsReply(serializedBytes: bytes.readableBytesSpan) else { return bytes }
        let newLines = sent.unsent(reply.lines.filter { Self.contains(period, $0) }, from: period.node)
        if newLines.count == reply.lines.count { return bytes }
        reply.lines = newLines
        guard !reply.lines.isEmpty, let encoded = try? reply.serializedBytes() as [UInt8] else { return nil }
        return ByteBuffer(bytes: encoded)
    }

    func reply(_ bytes: ByteBuffer) { if let bytes = filtered(bytes) { sink.reply(bytes) } }
    func send(_ bytes: ByteBuffer) async throws { if let bytes = filtered(bytes) { try await sink.send(bytes) } }
}
