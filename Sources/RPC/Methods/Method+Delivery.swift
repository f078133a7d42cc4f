package import ControlMessages
import TLS

extension Method<WireServiceNotifyRequest, WireServiceNotifyReply> {
    /// Asks the leader to list the git branch that a service follows now.
    package static let serviceNotify = Self(
        .serviceNotify,
        routing: .leader,
        permission: .user(.read),
        on: .ownJob,
        effect: .read,
        idempotentForm: { $0 }
    )
}

extension Method<WireGitCommitRequest, WireGitCommitReply> {
    /// The commit that a branch or tag names now, so that a client can skip a build.
    package static let gitCommit = Self(
        .gitCommit,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        effect: .read,
        idempotentForm: { $0 },
        timeout: { _ in .seconds(90) }
    )
}
