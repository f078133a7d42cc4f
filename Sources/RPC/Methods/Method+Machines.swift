package import ControlMessages
import TLS

extension Method<WireScaleShowRequest, WireScaleReply> {
    /// Classes and machines, what is planned for them, and what was decided.
    package static let scaleShow = Self(.scaleShow, place: .leaderElseHere, right: .user(.read), repeated: { $0 })
}

extension Method<WireScaleSetRequest, WireScaleReply> {
    /// Makes, changes or removes a class; users other than administrators only those of their own nodes.
    package static let scaleSet = Self(.scaleSet, place: .leader, right: .user(.submit), since: 9)
}

extension Method<WireScaleActRequest, WireScaleReply> {
    /// Starts or stops machines by hand, or pauses or resumes a class.
    package static let scaleAct = Self(.scaleAct, place: .leader, right: .user(.submit), since: 9)
}

extension Method<WireEnrolRequest, WireCertifyReply> {
    /// A new machine, or the holder of an invitation, asks for a first certificate.
    package static let enrol = Self(
        .enrol,
        place: .leader,
        right: .newcomer,
        on: .caller,
        effect: .view,
        repeated: { $0 }
    )
}
