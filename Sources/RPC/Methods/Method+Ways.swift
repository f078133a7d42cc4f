package import ControlMessages
import TLS

extension Method<WireSiteListRequest, WireSiteListReply> {
    /// All sites, and whether the agent that answers reaches them.
    package static let siteList = Self(.siteList, place: .here, right: .user(.read), idempotentForm: { $0 })
}

extension Method<WireSiteShowRequest, WireSiteShowReply> {
    /// One site with its nodes and links.
    package static let siteShow = Self(.siteShow, place: .here, right: .user(.read), idempotentForm: { $0 })
}

extension Method<WireSiteTraceRequest, WireSiteTraceReply> {
    /// Traces the route between two nodes, from the first.
    package static let siteTrace = Self(
        .siteTrace,
        place: .namedNode(elseHere: false),
        right: .user(.read),
        on: .node,
        subject: { MethodSubject($0.from) },
        idempotentForm: { $0 }
    )
}
