import FoundationEssentials
package import NIO
import RPCMessages
package import SwiftProtobuf

/// Marks replies of any message type as possibly stale, because this agent has no contact with a leader.
package struct StaleReplySink: RPCSink {
    private let sink: any RPCSink
    private let mark: ByteBuffer

    package init(_ sink: any RPCSink, leaderlessFor time: Duration) {
        self.sink = sink
        mark = ByteBuffer(message: WireStaleReply.with { $0.leaderlessSeconds = time / .seconds(1) })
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
    /// The seconds for which the replying agent had had no contact with a leader; nil if it had contact.
    package var staleSeconds: Double? {
        guard !unknownFields.data.isEmpty, let mark = try? WireStaleReply(serializedBytes: unknownFields.data),
            mark.leaderlessSeconds > 0
        else { return nil }
        return min(mark.leaderlessSeconds, 1e9)
    }
}
