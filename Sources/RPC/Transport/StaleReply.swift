import FoundationEssentials
package import NIO
import RPCMessages
package import SwiftProtobuf

/// Marks each reply as coming from an agent that hears no leader, whatever its message type.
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
    /// For how many seconds the agent that sent this reply had heard no leader; nil if it heard one.
    package var staleSeconds: Double? {
        guard !unknownFields.data.isEmpty, let mark = try? WireStaleReply(serializedBytes: unknownFields.data),
            mark.leaderlessSeconds > 0
        else { return nil }
        return min(mark.leaderlessSeconds, 1e9)
    }
}
