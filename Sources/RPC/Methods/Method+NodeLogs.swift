package import ControlMessages
import TLS

extension Method<WireNodeLogsRequest, WireNodeLogsReply> {
    /// The log of a node's agent; it names everybody's jobs and addresses, so it is for administrators.
    package static let nodeLogs = Self(
        .nodeLogs,
        place: .namedNode(elseHere: false),
        right: .user(.admin),
        on: .node,
        flow: .replies,
        subject: { MethodSubject($0.node) },
        isEndless: { $0.follow }
    )
}
