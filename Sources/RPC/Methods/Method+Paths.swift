package import ControlMessages
import TLS

extension Method<WirePathsRequest, WireSiteRoutesReply> {
    /// The path of packets from gateways to each other site.
    package static let siteRoutes = Self(.siteRoutes, place: .here, right: .user(.read), idempotentForm: { $0 })
}

extension Method<WirePathsRequest, WireSiteLinksReply> {
    /// The gateways' measurements of their UDP links.
    package static let siteLinks = Self(.siteLinks, place: .here, right: .user(.read), idempotentForm: { $0 })
}

extension Method<WireSiteTraceRequest, WireSiteTraceReply> {
    /// Follows one packet from gateway to gateway.
    package static let packetTrace = Self(.packetTrace, place: .here, right: .user(.read), idempotentForm: { $0 })
}
