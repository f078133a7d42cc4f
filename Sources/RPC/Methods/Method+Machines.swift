package import ControlMessages
import TLS

extension Method<WireScaleShowRequest, WireScaleReply> {
    /// The autoscaler's machine classes, machines, planned actions and past decisions.
    package static let scaleShow = Self(
        .scaleShow,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireScaleSetRequest, WireScaleReply> {
    /// Creates, changes or removes a machine class.
    ///
    /// Users without the admin role can manage only the classes of their own nodes.
    package static let scaleSet = Self(.scaleSet, routing: .leader, permission: .user(.submit))
}

extension Method<WireScaleActRequest, WireScaleReply> {
    /// Starts or stops machines by hand, or pauses or resumes a class.
    package static let scaleAct = Self(.scaleAct, routing: .leader, permission: .user(.submit))
}

extension Method<WireEnrolRequest, WireCertifyReply> {
    /// A new machine, or the holder of an invitation, asks for a first certificate.
    package static let enrol = Self(
        .enrol,
        routing: .leader,
        permission: .unenrolled,
        on: .caller,
        effect: .read,
        idempotentForm: { $0 }
    )
}
