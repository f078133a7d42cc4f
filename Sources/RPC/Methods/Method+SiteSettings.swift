package import ControlMessages
import TLS

extension Method<WireSiteSetRequest, WireSiteSetReply> {
    /// Sets a site's partition timeout, or the bandwidth limit of one of its links.
    package static let siteSet = Self(.siteSet, routing: .leader, permission: .user(.admin))
}
