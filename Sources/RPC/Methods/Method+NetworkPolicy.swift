package import ControlMessages
import TLS

extension Method<WireSiteRule, WireSiteRule> {
    /// Adds a rule to the network; it goes before all others.
    package static let siteRuleAdd = Self(.siteRuleAdd, place: .leader, right: .user(.admin), since: 9)
}

extension Method<WireSiteListRequest, WireSiteRuleListReply> {
    /// Who may talk to whom.
    package static let siteRuleList = Self(
        .siteRuleList,
        place: .leaderElseHere,
        right: .user(.read),
        since: 9,
        repeated: { $0 }
    )
}

extension Method<WireSiteRule, WireSiteRuleListReply> {
    /// Removes a rule by its number, and tells the rest.
    package static let siteRuleRemove = Self(.siteRuleRemove, place: .leader, right: .user(.admin), since: 9)
}

extension Method<WireGuest, WireGuestAddReply> {
    /// Lets a public key into the network.
    package static let guestAdd = Self(.guestAdd, place: .leader, right: .user(.admin), since: 9)
}

extension Method<WireSiteListRequest, WireGuestListReply> {
    /// The machines without an agent that are let in.
    package static let guestList = Self(
        .guestList,
        place: .leaderElseHere,
        right: .user(.read),
        since: 9,
        repeated: { $0 }
    )
}

extension Method<WireGuest, WireGuestListReply> {
    /// Removes a guest by its name, and tells the rest.
    package static let guestRemove = Self(.guestRemove, place: .leader, right: .user(.admin), since: 9)
}
