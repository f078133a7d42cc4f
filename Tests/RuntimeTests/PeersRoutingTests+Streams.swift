import JobModel
import ControlMessages
import Foundation
import Methods
import NIO
import SwiftProtobuf
import Synchronization
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Peers

/// Streams that one agent forwards to another.
extension PeersRoutingTests {
    @Test func `A stream is passed on message by message`() async throws {
        try await Self.withLeader { bench, agents in
            agents[1].routing.hold("gull", .at(agents[2].node))
            agents[2].local.answer { call in
                for number in 0..<2000 { try await call.send(Self.line(number)) }
                throw RPCFailure(.notFound, "the rest is gone")
            }
            let user = try await bench.user(at: agents[1])
            var numbers: [Int] = []
            let failure = await failure {
                for try await reply in user.stream(.jobLogs, Self.logs(of: "gull"), reply: WireJobLogsReply.self) {
                    numbers.append(Int(reply.lines[0].timeUnixSeconds))
                }
            }
            #expect(numbers == Array(0..<2000))
            #expect(failure == RPCFailure(.notFound, "the rest is gone"))
            #expect(agents[0].local.calls.isEmpty)
            await user.close()
        }
    }

    @Test func `Leaving a stream cancels it where it is made`() async throws {
        try await Self.withLeader { bench, agents in
            agents[1].routing.hold("gull", .at(agents[2].node))
            let cancelled = Promised<Void>()
            agents[2].local.answer { call in
                try await call.send(Self.line(0))
                await untilCancelled()
                cancelled.give(())
            }
            let user = try await bench.user(at: agents[1])
            for try await _ in user.stream(.jobLogs, Self.logs(of: "gull"), reply: WireJobLogsReply.self) { break }
            try await cancelled.value()
            await user.close()
        }
    }

    @Test func `A user that goes away cancels what was passed on for him`() async throws {
        try await Self.withLeader { bench, agents in
            let (began, cancelled) = (Promised<Void>(), Promised<Void>())
            agents[0].local.answer { _ in
                began.give(())
                await untilCancelled()
                cancelled.give(())
            }
            let user = try await bench.user(at: agents[1])
            async let refused = failure { _ = try await Self.submit(user, "x") }
            try await began.value()
            await user.close()
            try await cancelled.value()
            #expect(await refused?.code == .unavailable)
        }
    }

    @Test func `A reader that stops stops the sender two agents away`() async throws {
        try await Self.withLeader { bench, agents in
            agents[1].routing.hold("gull", .at(agents[2].node))
            let sent = Mutex(0)
            agents[2].local.answer { call in
                for number in 0..<2000 {
                    try await call.send(Self.line(number, 8 << 10))
                    sent.withLock { $0 += 1 }
                }
            }
            let user = try await bench.user(at: agents[1])
            let stream = user.stream(.jobLogs, Self.logs(of: "gull"), reply: WireJobLogsReply.self)
            var iterator = stream.makeAsyncIterator()
            #expect(try await iterator.next() != nil)
            // Two windows of 256 KiB, and what is between them.
            let bound = 2 * (256 / 8) + 8
            try await eventually("the windows are full") { sent.withLock { $0 } >= 256 / 8 }
            for _ in 0..<200 {
                let _: WireEchoReply = try await user.call(.echo, WireEchoRequest(), timeout: Self.wait)
            }
            #expect(sent.withLock { $0 } <= bound)
            var count = 1
            while try await iterator.next() != nil { count += 1 }
            #expect(count == 2000)
            await user.close()
        }
    }
}
