import JobModel
import struct Containers.BufferedFrames
import AgentMessages
import ControlMessages
import FoundationEssentials
import SwiftProtobuf
import Synchronization
import Transport

/// Sends the Ethernet frames that were buffered for a migrating container to the migration's destination node.
///
/// The frames are kept until the migration ends. The destination may ask again after a broken connection, and the local
/// container gets them if the migration is aborted.
final class FrameEndpoint: Sendable {
    /// Stops serving a container's address on this node, and returns the buffered frames.
    typealias HandOver = @Sendable () async throws -> BufferedFrames

    private enum Offer {
        /// The job has not been handed over yet.
        case pending
        case open(to: NodeID, HandOver)
        case handedOver(to: NodeID, Task<BufferedFrames, any Error>)
    }

    private let offers = Mutex<[MigrationEndpoint.Key: Offer]>([:])
    /// The requests that wait for the hand-over, with a timeout longer than the destination's.
    private let waiters = KeyedWaiters<MigrationEndpoint.Key>(timeout: .seconds(5))

    /// The approximate size of one message, in bytes.
    private static let partSize = 256 << 10

    init() {}

    /// Announces a migration, so that requests for its frames wait instead of failing.
    func expect(_ key: MigrationEndpoint.Key) { offers.withLock { if $0[key] == nil { $0[key] = .pending } } }

    /// Makes the frames available to one node; later offers are ignored.
    func offer(_ key: MigrationEndpoint.Key, to node: NodeID, _ handOver: @escaping HandOver) {
        offers.withLock { offers in
            switch offers[key] {
            case .open, .handedOver: break
            case .pending, nil: offers[key] = .open(to: node, handOver)
            }
        }
        waiters.wake(key)
    }

    /// Stops serving an offered address, even if the destination has not asked for the frames.
    func releaseAddress(_ key: MigrationEndpoint.Key) { _ = handOver(key, to: nil) }

    /// Ends the offer, and returns the frames that were already taken from the buffer.
    func withdraw(_ key: MigrationEndpoint.Key) async -> BufferedFrames {
        let offer = offers.withLock { $0.removeValue(forKey: key) }
        waiters.wake(key)
        guard case .handedOver(_, let frames) = offer else { return BufferedFrames() }
        return (try? await frames.value) ?? BufferedFrames()
    }

    /// Sends the buffered frames in parts.
    ///
    /// - Throws: `RPCFailure`; `notFound` if they were not offered to that node.
    func send(_ request: MigrationRequest, to node: NodeID, _ sink: (BufferedFrames) async throws -> Void) async throws
    {
        let key = MigrationEndpoint.Key(job: request.job, number: request.number)
        try await waiters.wait(for: key) { isPending(key) }
        guard let frames = handOver(key, to: node) else {
            throw RPCFailure(.notFound, "this node has no buffered frames for job \(request.job) and node \(node)")
        }
        let bufferedFrames: BufferedFrames
        do { bufferedFrames = try await frames.value } catch {
            throw RPCFailure(.unavailable, "the network of job \(request.job) cannot be handed over: \(error)")
        }
        var part = BufferedFrames()
        var size = 0
        part.droppedCount = bufferedFrames.droppedCount
        for frame in bufferedFrames.frames {
            part.frames.append(frame)
            size += frame.count
            guard size >= Self.partSize else { continue }
            try await sink(part)
            part = BufferedFrames()
            size = 0
        }
        if !part.isEmpty { try await sink(part) }
    }

    private func handOver(_ key: MigrationEndpoint.Key, to node: NodeID?) -> Task<BufferedFrames, any Error>? {
        offers.withLock { offers in
            switch offers[key] {
            case .open(let destination, let handOver) where node == nil || node == destination:
                let frames = Task(name: "migration.frames") { try await handOver() }
                offers[key] = .handedOver(to: destination, frames)
                return frames
            case .handedOver(let destination, let frames) where node == nil || node == destination: return frames
            default: return nil
            }
        }
    }

    private func isPending(_ key: MigrationEndpoint.Key) -> Bool {
        offers.withLock { if case .pending = $0[key] { true } else { false } }
    }
}

extension BufferedFrames {
    var wire: WireMigrationFramesReply {
        .with { reply in
            reply.frames = frames.map { Data($0) }
            reply.dropped = UInt64(clamping: droppedCount)
        }
    }

    /// Decodes a reply; throws `RPCFailure` if a frame has an impossible length.
    init(_ wire: WireMigrationFramesReply) throws {
        self.init()
        guard wire.frames.allSatisfy({ Self.lengths.contains($0.count) }) else {
            throw RPCFailure(
                .internal,
                "the other agent sent an invalid network frame: upgrade the older agent"
            )
        }
        frames = wire.frames.map { [UInt8]($0) }
        droppedCount = Int(clamping: wire.dropped)
    }
}
