package import ControlMessages
import TLS

extension Method<WireSiteSetRequest, WireSiteSetReply> {
    /// Sets how long a site's jobs go on when it is cut off, or the limit of one of its links.
    package static let siteSet = Self(.siteSet, place: .leader, right: .user(.admin), since: 8)
}
