package import ControlMessages
import TLS

extension Method<WireNodeLogsRequest, WireNodeLogsReply> {
    /// The log of a node's agent.
    ///
    /// It requires the admin role because it mentions all users' jobs and addresses.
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
