package import ControlMessages
import TLS

extension Method<WireServiceApplyRequest, WireServiceApplyReply> {
    /// Creates a service or adds a version to it, unless nothing has changed.
    package static let serviceApply = Self(
        .serviceApply,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        idempotentForm: { $0 },
        timeout: { _ in .seconds(90) }
    )

    /// A dry run of `serviceApply`.
    ///
    /// It requires the submit role, because comparing the file with the current service reveals if secret values match.
    package static let servicePlan = Self(
        .servicePlan,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        effect: .read,
        idempotentForm: { $0 },
        timeout: { _ in .seconds(90) }
    )
}

extension Method<WireServiceListRequest, WireServiceListReply> {
    /// All services, without their instances and versions.
    package static let serviceList = Self(
        .serviceList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireServiceShowRequest, WireServiceReply> {
    /// One service with its instances, versions and load.
    package static let serviceShow = Self(
        .serviceShow,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireServiceChangeRequest, WireServiceReply> {
    /// Scales, restarts, rolls back, promotes or removes a service.
    package static let serviceChange = Self(
        .serviceChange,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}

extension Method<WireAccessLogRequest, WireAccessLogReply> {
    /// Reads a part of a service's access log on one ingress node.
    package static let serviceAccessLog = Self(
        .serviceAccessLog,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownJob,
        subject: { MethodSubject($0.node) },
        idempotentForm: { $0 }
    )
}

extension Method<WireRouteLoginRequest, WireRouteLoginReply> {
    /// Checks that a route of a host name admits one of the caller's sessions or tokens.
    package static let routeLogin = Self(
        .routeLogin,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireAccessClaimRequest, WireAccessReply> {
    /// Grants or revokes the use of a host name or ports in users' service routes.
    package static let accessClaim = Self(.accessClaim, routing: .leader, permission: .user(.admin))
}
