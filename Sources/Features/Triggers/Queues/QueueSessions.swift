import ControlMessages
import Functions
import JobModel
import Methods
import SwiftProtobuf
import Transport
import TriggerMessages

/// The leader's end of a connection to a queue, which the ``QueueSessions`` of some node hold for it.
struct QueueSession: QueueConnection {
    typealias Send = @Sendable (WireQueueExchangeRequest) async throws -> WireQueueExchangeReply

    let node: NodeID
    let session: UInt64
    let send: Send

    func exchange(acknowledging receipts: [String], taking count: Int) async throws -> QueueBatch {
        var request = WireQueueExchangeRequest()
        request.session = session
        request.receipts = receipts
        request.count = UInt32(count)
        let reply: WireQueueExchangeReply
        do { reply = try await send(request) } catch let error as RPCFailure {
            throw ListingError("node \(node): \(error.message)")
        }
        var batch = QueueBatch()
        batch.messages = reply.messages.map { QueueMessage(id: $0.id, receipt: $0.receipt, content: $0.content) }
        // The bodies enter the log, so their sizes are checked again here.
        guard batch.messages.count <= count, batch.messages.allSatisfy({ $0.size.rawValue <= QueueLocation.bodyLimit })
        else { throw ListingError("node \(node) has sent more than it was asked for") }
        batch.backlog = Int(reply.backlog)
        for group in reply.skipped {
            batch.skipped.add(count: Int(UInt32(clamping: group.count)), named: group.names, because: .oversized)
        }
        return batch
    }

    func close() async {
        var request = WireQueueExchangeRequest()
        request.session = session
        request.close = true
        // A node that misses this closes the connection when it has been idle.
        _ = try? await send(request)
    }
}

/// The connections to queues that this node holds for the leader.
actor QueueSessions {
    private struct Session {
        let function: JobID
        let queue: any QueueConnection
        /// Closes the session when it has been idle; nil during an exchange.
        var timer: Task<Void, any Error>?
    }

    /// A waiting exchange takes a thread, and one of the 128 streams of the leader's connection to this node.
    static let limit = 50

    /// The leader asks every few seconds, so after this time it has gone, and the messages must go back to the queue.
    private let idleLimit: Duration
    private var sessions: [UInt64: Session] = [:]

    init(idleLimit: Duration = .seconds(30)) { self.idleLimit = idleLimit }

    /// Keeps a connection, and closes the one that an earlier leader or version of the function has left.
    func add(_ queue: any QueueConnection, of function: JobID) async throws -> UInt64 {
        let earlier = sessions.filter { $0.value.function == function }.keys
        guard sessions.count - earlier.count < Self.limit else {
            await queue.close()
            throw RPCFailure(
                .exhausted,
                "it reads \(Self.limit) queues already; remove a function, or name another node in `constraints`"
            )
        }
        let id = UInt64.random(in: 1 ... .max)
        sessions[id] = Session(function: function, queue: queue, timer: timer(of: id))
        // Not awaited, because closing waits for an exchange that is still in progress.
        for id in earlier { Task(name: "trigger.queue.close") { await self.close(id) } }
        return id
    }

    func exchange(_ request: WireQueueExchangeRequest) async throws -> WireQueueExchangeReply {
        let id = request.session
        var reply = WireQueueExchangeReply()
        guard !request.close else {
            await close(id)
            return reply
        }
        guard let session = sessions[id], let idleTimer = session.timer else {
            throw ListingError("its connection to the queue has ended")
        }
        idleTimer.cancel()
        sessions[id]?.timer = nil
        defer { if sessions[id] != nil { sessions[id]?.timer = timer(of: id) } }
        let batch = try await session.queue.exchange(acknowledging: request.receipts, taking: Int(request.count))
        reply.messages = batch.messages.map { message in
            .with {
                $0.id = message.id
                $0.receipt = message.receipt
                $0.content = message.content
            }
        }
        reply.backlog = UInt32(clamping: batch.backlog)
        reply.skipped = batch.skipped.wire
        return reply
    }

    private func timer(of id: UInt64) -> Task<Void, any Error> {
        Task(name: "trigger.queue.idle") {
            try await Task.sleep(for: idleLimit)
            try Task.checkCancellation()
            await close(id)
        }
    }

    private func close(_ id: UInt64) async {
        guard let session = sessions.removeValue(forKey: id) else { return }
        await session.queue.close()
        session.timer?.cancel()
    }
}

extension Method<WireQueueExchangeRequest, WireQueueExchangeReply> {
    /// Asks a node to open, use or close a connection to the queue of a trigger.
    static let queueExchange = Self(
        .queueExchange,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        timeout: { $0.close ? .seconds(3) : AMQPClient.exchangeLimit + .seconds(20) }
    )
}
