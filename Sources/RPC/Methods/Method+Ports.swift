package import ControlMessages
import TLS

extension Method<WirePortOpenRequest, WirePortOpenReply> {
    /// Issues a pass, a temporary credential for `portConnect`, for a port of a job or of an IP address.
    package static let portOpen = Self(
        .portOpen,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}

extension Method<WireJobExecRequest, WirePortOpenReply> {
    /// Issues a pass for running a program in a job's container.
    package static let jobExec = Self(
        .jobExec,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}

extension Method<WirePortConnectRequest, WirePortConnectReply> {
    /// Carries one TCP connection, or the input and output of a program, for the holder of a pass.
    package static let portConnect = Self(
        .portConnect,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownJob,
        streaming: .bidirectional,
        subject: { MethodSubject($0.node) },
        isLongRunning: { _ in true }
    )
}
