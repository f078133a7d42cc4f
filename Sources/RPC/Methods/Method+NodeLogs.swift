package import ControlMessages
import TLS

extension Method<WireNodeLogsRequest, WireNodeLogsReply> {
    /// The log of a node's agent.
    ///
    /// It requires the admin role because it mentions all users' jobs and addresses.
    package static let nodeLogs = Self(
        .nodeLogs,
        routing: .namedNode(elseHere: false),
        permission: .user(.admin),
        on: .node,
        streaming: .serverStream,
        subject: { MethodSubject($0.node) },
        isLongRunning: { $0.follow }
    )
}
