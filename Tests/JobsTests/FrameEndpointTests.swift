import JobModel
import Containers
import Testing
import Transport

@testable import Jobs

/// Who gets what was held for a container that moves, and when.
struct FrameEndpointTests {
    private static let key = MigrationEndpoint.Key(job: JobID(rawValue: "job1aaaaaaaa"), number: 3)
    private static let request = MigrationRequest(job: key.job, number: key.number)
    private static let (here, there) = (NodeID(rawValue: "n2"), NodeID(rawValue: "n3"))

    /// Frames of a size that takes several messages.
    private static let held: BufferedFrames = {
        var held = BufferedFrames()
        held.frames = (0..<300).map { [UInt8](repeating: UInt8(truncatingIfNeeded: $0), count: 1514) }
        held.droppedCount = 7
        return held
    }()

    private actor Receiver {
        private(set) var all = BufferedFrames()
        private(set) var count = 0
        func take(_ part: BufferedFrames) {
            all.frames += part.frames
            all.droppedCount += part.droppedCount
            count += 1
        }
    }

    private func ask(_ endpoint: FrameEndpoint, as node: NodeID = here) async throws -> Receiver {
        let receiver = Receiver()
        try await endpoint.send(Self.request, to: node) { await receiver.take(try BufferedFrames($0.wire)) }
        return receiver
    }

    private func code(_ body: () async throws -> Receiver) async -> RPCFailure.Code? {
        do {
            _ = try await body()
            return nil
        } catch { return (error as? RPCFailure)?.code }
    }

    @Test func `Only the destination gets the frames, in order and on every request`() async throws {
        let endpoint = FrameEndpoint()
        endpoint.expect(Self.key)
        endpoint.offer(Self.key, to: Self.here) { Self.held }
        #expect(await code { try await ask(endpoint, as: Self.there) } == .notFound)
        for _ in 0..<2 {
            let receiver = try await ask(endpoint)
            #expect(await receiver.all == Self.held)
            #expect(await receiver.count > 1)
        }
        #expect(await endpoint.withdraw(Self.key) == Self.held)
        #expect(await code { try await ask(endpoint) } == .notFound)
    }

    @Test func `A request before the hand-over waits for it`() async throws {
        let endpoint = FrameEndpoint()
        endpoint.expect(Self.key)
        async let receiver = ask(endpoint)
        async let refused = code { try await ask(endpoint, as: Self.there) }
        await Task.yield()
        endpoint.offer(Self.key, to: Self.here) { Self.held }
        #expect(try await receiver.all == Self.held)
        #expect(await refused == .notFound)
    }

    @Test func `An ended migration serves no frames, and an unused offer returns none`() async throws {
        let endpoint = FrameEndpoint()
        endpoint.expect(Self.key)
        async let refused = code { try await ask(endpoint) }
        await Task.yield()
        #expect(await endpoint.withdraw(Self.key).isEmpty)
        #expect(await refused == .notFound)
        endpoint.offer(Self.key, to: Self.here) { Self.held }
        #expect(await endpoint.withdraw(Self.key).isEmpty)
    }

    @Test func `The network is left once, whether the destination asks or not`() async throws {
        let endpoint = FrameEndpoint()
        let calls = Receiver()
        endpoint.offer(Self.key, to: Self.here) {
            await calls.take(BufferedFrames())
            return Self.held
        }
        endpoint.releaseAddress(Self.key)
        endpoint.releaseAddress(Self.key)
        #expect(try await ask(endpoint).all == Self.held)
        #expect(await endpoint.withdraw(Self.key) == Self.held)
        #expect(await calls.count == 1)
    }

    @Test func `A failed network hand-over is reported, and malformed frames are refused`() async throws {
        let endpoint = FrameEndpoint()
        endpoint.offer(Self.key, to: Self.here) { throw CancellationError() }
        #expect(await code { try await ask(endpoint) } == .unavailable)
        var short = BufferedFrames()
        short.frames = [[1, 2, 3]]
        #expect(throws: RPCFailure.self) { try BufferedFrames(short.wire) }
    }
}
