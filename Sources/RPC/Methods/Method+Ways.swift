package import ControlMessages
import TLS

extension Method<WireSiteListRequest, WireSiteListReply> {
    /// Lists all sites, and whether each is reachable from the agent that answers.
    package static let siteList = Self(.siteList, routing: .local, permission: .user(.read), idempotentForm: { $0 })
}

extension Method<WireSiteShowRequest, WireSiteShowReply> {
    /// One site with its nodes and links.
    package static let siteShow = Self(.siteShow, routing: .local, permission: .user(.read), idempotentForm: { $0 })
}

extension Method<WireSiteTraceRequest, WireSiteTraceReply> {
    /// Traces the route between two nodes; the request is served by the source node.
    package static let siteTrace = Self(
        .siteTrace,
        routing: .namedNode(elseHere: false),
        permission: .user(.read),
        on: .node,
        subject: { MethodSubject($0.from) },
        idempotentForm: { $0 }
    )
}
