package import ControlMessages
import TLS

extension Method<WireSiteRule, WireSiteRule> {
    /// Adds a firewall rule ahead of all others.
    package static let siteRuleAdd = Self(.siteRuleAdd, routing: .leader, permission: .user(.admin))
}

extension Method<WireSiteListRequest, WireSiteRuleListReply> {
    /// Lists the firewall rules.
    package static let siteRuleList = Self(
        .siteRuleList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireSiteRule, WireSiteRuleListReply> {
    /// Removes a firewall rule by its number, and returns the remaining ones.
    package static let siteRuleRemove = Self(
        .siteRuleRemove,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireGuest, WireGuestAddReply> {
    /// Adds a VPN client by its public key.
    package static let guestAdd = Self(.guestAdd, routing: .leader, permission: .user(.admin))
}

extension Method<WireSiteListRequest, WireGuestListReply> {
    /// Lists the VPN clients.
    package static let guestList = Self(
        .guestList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireGuest, WireGuestListReply> {
    /// Removes a VPN client by its name, and returns the remaining ones.
    package static let guestRemove = Self(.guestRemove, routing: .leader, permission: .user(.admin))
}
