import ControlMessages
import NIO
import SwiftProtobuf
import Synchronization
import Testing
import Transport
import WireFormat

/// Calls in which the caller goes on sending: order, credit, ends, older peers, relays.
@Suite(.timeLimit(.minutes(5)))
struct BothWaysTests {
    private static let piece = ByteBuffer(repeating: 7, count: 1000)
    private static let mirror: @Sendable (RPCCall) async throws -> Void = { call in
        for try await message in call.incoming { try await call.sink.send(message) }
    }

    private func withClient(
        server: RPCServerConfiguration = .deferred,
        client: RPCClientConfiguration = .deferred,
        handle: @escaping @Sendable (RPCCall) async throws -> Void,
        body: (RPCClient) async throws -> Void
    ) async throws {
        let cluster = try TestCluster()
        try await withServer(cluster, configuration: server, handle: handle) { _, port in
            let client = try await connect(cluster.user(), port, configuration: client)
            try await body(client)
            await client.close()
        }
    }

    private static func expectMirror(_ client: RPCClient, count: Int, length: Int) async throws {
        let call: RPCExchange<WireJobLogsReply, WireJobLogsReply> = client.exchange(.jobLogs, WireJobLogsRequest())
        let sender = Task {
            for number in 0..<count { try await call.send(.line(length, number: number)) }
            call.finish()
        }
        var number = 0
        for try await reply in call.replies {
            #expect(reply == .line(length, number: number))
            number += 1
        }
        #expect(number == count)
        try await sender.value
    }

    @Test(arguments: [(0, 0), (2500, 10), (6, 700_000)])
    func `Messages of several calls go there and back in order`(count: Int, length: Int) async throws {
        try await withClient(handle: Self.mirror) { client in
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<3 { group.addTask { try await Self.expectMirror(client, count: count, length: length) } }
            }
        }
    }

    @Test func `Several tasks send on one call, which is answered once after their end`() async throws {
        var server = RPCServerConfiguration.deferred
        server.limits.receiveWindowBytes = 1
        try await withClient(server: server) { call in
            #expect(call.incoming.isBidirectional)
            var count = 0
            for try await _ in call.incoming { count += 1 }
            call.sink.reply(ByteBuffer(integer: count))
        } body: { client in
            let call = client.open()
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<50 { group.addTask { try await call.send(Self.piece) } }
            }
            let tooLong = await failure { try await call.send(ByteBuffer(repeating: 0, count: 2 << 20)) }
            #expect(tooLong?.code == .exhausted)
            call.finish()
            call.finish()
            let tooLate = await failure { try await call.send(Self.piece) }
            #expect(tooLate?.code == .invalid)
            #expect(try await call.rest() == [ByteBuffer(integer: 50)])
        }
    }

    @Test(arguments: [0, 1000])
    func `A handler that stops reading stops its sender and no other call`(length: Int) async throws {
        var server = RPCServerConfiguration.deferred
        server.limits.receiveWindowBytes = 8 * (length + 128)
        let (isFull, goOn) = (Signal<Void>(), Signal<Void>())
        try await withClient(server: server) { call in
            var count = 0
            for try await _ in call.incoming {
                if count == 0 { try await goOn.wait() }
                count += 1
            }
            call.sink.reply(ByteBuffer(integer: count))
        } body: { client in
            let call = client.open()
            let sender = Task {
                for count in 1...100 {
                    try await call.send(ByteBuffer(repeating: 0, count: length))
                    if count == 8 { isFull.give(()) }
                }
            }
            try await isFull.wait()
            for _ in 0..<20 { try await client.echo() }
            sender.cancel()
            await #expect(throws: CancellationError.self) { try await sender.value }
            call.finish()
            goOn.give(())
            #expect(try await call.rest() == [ByteBuffer(integer: 8)])
        }
    }

    @Test(arguments: ["returns", "replies", "throws"])
    func `A handler that ends early ends its sender`(how: String) async throws {
        let (refusal, ended) = (RPCFailure(.conflict, "the disk is full"), Signal<Void>())
        try await withClient { call in
            defer { ended.give(()) }
            for try await _ in call.incoming { break }
            if how == "throws" { throw refusal }
            if how == "returns" { return try await call.sink.send(Self.piece) }
            call.sink.reply(Self.piece)
            await #expect(throws: CancellationError.self) { for try await _ in call.incoming {} }
        } body: { client in
            let call = client.open()
            let ofSending = await failure { while try await call.send(Self.piece) {} }
            var replies: [ByteBuffer] = []
            let ofReading = await failure { replies = try await call.rest() }
            #expect(ofSending == (how == "throws" ? refusal : nil))
            #expect(ofReading == ofSending)
            #expect(replies == (how == "throws" ? [] : [Self.piece]))
            try await ended.wait()
            try await client.echo()
        }
    }

    @Test(arguments: ["cancelled", "dropped", "closed"])
    func `A call that breaks off does not look finished to its handler`(how: String) async throws {
        let wasBrokenOff = Signal<Bool>()
        try await withClient { call in
            // A task of its own is not cancelled with the handler, and must be told all the same.
            let reader = Task { for try await _ in call.incoming {} }
            wasBrokenOff.give((try? await reader.value) == nil)
        } body: { client in
            var call: RPCByteExchange? = client.open()
            try await call?.send(Self.piece)
            switch how {
            case "cancelled": call?.cancel()
            case "dropped": call = nil
            default: await client.close()
            }
            #expect(try await wasBrokenOff.wait())
            guard let call else { return }
            let ofSending = await failure { while try await call.send(Self.piece) {} }
            #expect(ofSending?.code == (how == "closed" ? .unavailable : .cancelled))
        }
    }

    @Test func `The time limit ends a sender that waits for credit`() async throws {
        try await withClient { _ in
            await untilCancelled()
        } body: { client in
            let call = client.exchange(.jobLogs, payload: ByteBuffer(), timeout: .milliseconds(20))
            let ofSending = await failure { try await call.send(Self.piece) }
            let ofReading = await failure { _ = try await call.rest() }
            #expect(ofSending?.code == .deadlineExceeded)
            #expect(ofReading == ofSending)
        }
    }

    @Test func `Calls beyond the bound are not begun, and an end makes room`() async throws {
        var server = RPCServerConfiguration.deferred
        server.limits.maximumExchangesPerConnection = 1
        try await withClient(server: server, handle: Self.mirror) { client in
            let first = client.open()
            let refusal = await failure { _ = try await client.open().rest() }
            #expect(refusal?.code == .exhausted)
            #expect(refusal?.isSafeToRetry == true)
            for try await _ in client.stream(.jobLogs, payload: ByteBuffer()) {}
            first.cancel()
            for _ in 0..<2 { try await Self.expectMirror(client, count: 1, length: 1) }
        }
    }

    @Test func `A server that stops lets the caller finish`() async throws {
        let cluster = try TestCluster()
        try await withServer(cluster, handle: Self.mirror) { server, port in
            let client = try await connect(cluster.user(), port)
            let call = client.open()
            try await call.send(Self.piece)
            let stop = Task { await server.shutdown(grace: .seconds(240)) }
            while (try? await client.echo()) != nil {}
            try await call.send(Self.piece)
            call.finish()
            #expect(try await call.rest() == [Self.piece, Self.piece])
            await stop.value
        }
    }

    @Test(arguments: [true, false])
    func `With a peer of version 1 only such a call fails`(isAgentOlder: Bool) async throws {
        var (server, client) = (RPCServerConfiguration.deferred, RPCClientConfiguration.deferred)
        let first = ProtocolVersion(rawValue: 1)
        if isAgentOlder { server.versions = first...first } else { client.versions = first...first }
        try await withClient(server: server, client: client) { call in
            #expect(!call.incoming.isBidirectional)
            try await Self.mirror(call)
            call.sink.reply(call.payload)
        } body: { client in
            let call = client.open()
            let ofSending = await failure { try await call.send(Self.piece) }
            call.finish()
            let ofReading = await failure { _ = try await call.rest() }
            #expect(ofSending?.code == .unimplemented)
            #expect(ofSending?.isSafeToRetry == true)
            #expect(ofReading == ofSending)
            let answer = try await client.call(.status, payload: Self.piece, timeout: nil)
            #expect(answer == Self.piece)
        }
    }

    @Test func `A relay loses nothing to an agent that refuses`() async throws {
        try await withClient { call in
            guard call.method == .jobLogs else { throw RPCFailure(.unavailable, "not here", isSafeToRetry: true) }
            try await Self.mirror(call)
        } body: { far in
            try await withClient { call in
                try? await far.exchange(.status, payload: call.payload).relay(call.incoming, to: call.sink)
                try await far.open().relay(call.incoming, to: call.sink)
            } body: { near in
                try await Self.expectMirror(near, count: 40, length: 50_000)
            }
        }
    }

    @Test(arguments: ["returns", "throws", "is cancelled"])
    func `A relay ends when the far handler`(how: String) async throws {
        let ended = Signal<Void>()
        try await withClient { call in
            defer { ended.give(()) }
            for try await _ in call.incoming where how != "is cancelled" { break }
            for _ in 0..<100 { try await call.sink.send(Self.piece) }
            if how == "throws" { throw RPCFailure(.conflict, "the disk is full") }
        } body: { far in
            try await withClient { call in
                try await far.open().relay(call.incoming, to: call.sink)
            } body: { near in
                let call = near.open()
                try await call.send(Self.piece)
                if how == "is cancelled" { call.cancel() }
                var count = 0
                let end = await failure { for try await _ in call.replies { count += 1 } }
                let codes: [String: RPCFailure.Code] = ["throws": .conflict, "is cancelled": .cancelled]
                #expect(end?.code == codes[how])
                #expect(count == (how == "is cancelled" ? 0 : 100))
                try await ended.wait()
            }
        }
    }

    @Test func `Messages of any source are decoded, and noise is invalid`() async throws {
        let left = Mutex([ByteBuffer(bytes: [255]), ByteBuffer(bytes: [10, 1, 97])])
        let incoming = RPCIncoming { left.withLock { $0.popLast() } }
        var names: [String] = []
        let noise = await failure {
            for try await job in incoming.decoded(as: WireJobReference.self) { names.append(job.nameOrID) }
        }
        #expect(names == ["a"])
        #expect(noise?.code == .invalid)
    }
}

extension RPCClient {
    fileprivate func open() -> RPCByteExchange { exchange(.jobLogs, payload: ByteBuffer()) }
    fileprivate func echo() async throws { _ = try await call(.echo, payload: ByteBuffer(), timeout: nil) }
}

extension RPCByteExchange {
    fileprivate func rest() async throws -> [ByteBuffer] {
        var all: [ByteBuffer] = []
        for try await reply in replies { all.append(reply) }
        return all
    }
}
