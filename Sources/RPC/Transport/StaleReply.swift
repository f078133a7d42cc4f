import FoundationEssentials
package import NIO
import RPCMessages
package import SwiftProtobuf

/// Marks replies of any message type as possibly stale, because this agent has no contact with a leader.
package struct StaleReplySink: RPCSink {
    private let sink: any RPCSink
    private let mark: ByteBuffer

    /// Wraps a sink; `isPartial` says that the agent knows only its own jobs.
    package init(_ sink: any RPCSink, leaderlessFor time: Duration, isPartial: Bool = false) {
        self.sink = sink
        var warning = WireStaleReply()
        warning.leaderlessSeconds = time / .seconds(1)
        warning.isPartial = isPartial
        mark = ByteBuffer(message: warning)
    }

    package func reply(_ bytes: ByteBuffer) { sink.reply(marked(bytes)) }

    package func send(_ bytes: ByteBuffer) async throws { try await sink.send(marked(bytes)) }

    private func marked(_ bytes: ByteBuffer) -> ByteBuffer {
        var bytes = bytes
        bytes.writeImmutableBuffer(mark)
        return bytes
    }
}

extension Message {
    /// Whether the reply comes from a worker that is cut off, and knows only its own jobs.
    package var isPartialReply: Bool {
        !unknownFields.data.isEmpty && (try? WireStaleReply(serializedBytes: unknownFields.data))?.isPartial == true
    }

    /// The seconds for which the replying agent had had no contact with a leader; nil if it had contact.
    package var staleSeconds: Double? {
        guard !unknownFields.data.isEmpty, let mark = try? WireStaleReply(serializedBytes: unknownFields.data),
            mark.leaderlessSeconds > 0
        else { return nil }
        return min(mark.leaderlessSeconds, 1e9)
    }
}
