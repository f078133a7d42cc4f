/// The allowlist of webhook URLs and mail domains for job notifications.
///
/// It is empty by default, because agents send the notifications and can reach hosts that users cannot.
package struct NotifyRules: Sendable, Equatable {
    /// The allowed URL prefixes.
    package var urls: [String] = []
    /// The allowed mail domains in lower case; `*` allows all.
    package var mailDomains: [String] = []

    /// Allows nothing.
    package init() {}

    /// Whether a text is an http or https URL without user info or `..`, either of which could defeat a prefix check.
    package static func isURL(_ text: String) -> Bool {
        guard let url = URLParts(http: text), text.utf8.count <= 2048, !text.contains("\\"), !text.contains("#")
        else { return false }
        let location = "\(url.authority)\(url.path)".lowercased()
        return !["..", "%2e", "%2f"].contains { location.contains($0) }
    }

    /// Whether a text is a single mail address that is safe in a header and on a command line.
    package static func isAddress(_ text: String) -> Bool {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        return text.utf8.count <= 254 && parts.count == 2
            && parts.allSatisfy { part in
                part.first.map { $0.isLetter || $0.isNumber } == true
                    && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._+-".contains($0)) }
            }
    }
}
