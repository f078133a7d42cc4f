package import ControlMessages
import TLS

extension Method<WirePathsRequest, WireSiteRoutesReply> {
    /// The path of packets from gateways to each other site.
    package static let siteRoutes = Self(.siteRoutes, routing: .local, permission: .user(.read), idempotentForm: { $0 })
}

extension Method<WirePathsRequest, WireSiteLinksReply> {
    /// The gateways' measurements of their UDP links.
    package static let siteLinks = Self(.siteLinks, routing: .local, permission: .user(.read), idempotentForm: { $0 })
}

extension Method<WireSiteTraceRequest, WireSiteTraceReply> {
    /// Follows one packet from gateway to gateway.
    package static let packetTrace = Self(
        .packetTrace,
        routing: .local,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}
