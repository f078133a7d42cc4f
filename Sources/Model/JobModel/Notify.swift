extension JobSpecification {
    /// The recipients of notifications about a job's end.
    package struct Notify: Sendable, Codable, Equatable {
        /// How a notification is delivered.
        package enum Channel: String, Sendable, Codable, CaseIterable {
            case url, mail
        }

        /// The webhook, which receives a POST; see `NotifyRules.isURL`.
        package var url: String?
        /// The mail address; see `NotifyRules.isAddress`.
        package var mail: String?
        /// The outcomes that are reported.
        package var on = Dependency.Condition.end

        package init(url: String? = nil, mail: String? = nil) {
            self.url = url
            self.mail = mail
        }

        /// The channels that have a recipient.
        package var channels: [Channel] { (url == nil ? [] : [.url]) + (mail == nil ? [] : [.mail]) }
    }
}

extension NotifyRules {
    /// Why the recipient on this channel is not allowed, with the remedy; nil if it is allowed.
    package func refusal(of notify: JobSpecification.Notify, by channel: JobSpecification.Notify.Channel) -> String? {
        let remedy = "take it out, or ask an administrator to add it to the agents'"
        if channel == .url, let url = notify.url {
            func isBelow(_ base: String) -> Bool {
                url.hasPrefix(base)
                    && (base.hasSuffix("/") || [nil, "/", "?"].contains(url.dropFirst(base.count).first))
            }
            return urls.contains(where: isBelow) ? nil : "`notify.url` is not allowed here; \(remedy) `notify.urls`"
        }
        guard let domain = notify.mail?.split(separator: "@").last?.lowercased(), channel == .mail else { return nil }
        return mailDomains.contains { $0 == "*" || $0 == domain }
            ? nil : "`notify.mail` to \(domain) is not allowed here; \(remedy) `notify.mailDomains`"
    }
}
