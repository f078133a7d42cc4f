/// Where administrators let notifications go; nowhere unless they say so, since agents reach places that users do not.
package struct NotifyRules: Sendable, Equatable {
    /// A URL is allowed that is one of these, or lies below it.
    package var urls: [String] = []
    /// What may follow the `@` of an address, in small letters; `*` allows all.
    package var mailDomains: [String] = []

    /// Allows nothing.
    package init() {}

    /// Whether a text is an http or https URL that leads where it seems to: without a user, and without `..`.
    package static func isURL(_ text: String) -> Bool {
        guard let url = URLParts(http: text), text.utf8.count <= 2048, !text.contains("\\"), !text.contains("#")
        else { return false }
        let location = "\(url.authority)\(url.path)".lowercased()
        return !["..", "%2e", "%2f"].contains { location.contains($0) }
    }

    /// Whether a text is one plain address, which neither a header nor a command line can take for more.
    package static func isAddress(_ text: String) -> Bool {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        return text.utf8.count <= 254 && parts.count == 2
            && parts.allSatisfy { part in
                part.first.map { $0.isLetter || $0.isNumber } == true
                    && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._+-".contains($0)) }
            }
    }
}
