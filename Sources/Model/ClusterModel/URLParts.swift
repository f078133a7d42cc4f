/// The parts of `SCHEME://AUTHORITY/PATH?QUERY#FRAGMENT` as they are written: nothing is decoded or normalised.
package struct URLParts: Sendable {
    /// Everything before the first `://`.
    package let scheme: Substring
    /// Everything after the first `://`, for schemes such as `s3` in which `?` and `#` are ordinary characters.
    package let afterScheme: Substring

    /// Splits any text that contains `://`.
    package init?(_ text: String) {
        guard let separator = text.firstRange(of: "://") else { return nil }
        scheme = text[..<separator.lowerBound]
        afterScheme = text[separator.upperBound...]
    }

    /// Splits a URL of the given scheme only.
    package init?(_ text: String, scheme: String) {
        guard let url = URLParts(text), url.scheme == scheme else { return nil }
        self = url
    }

    /// Splits an http or https URL strictly, for access checks.
    ///
    /// It refuses URLs in which libcurl could find a different host from ``authority``: those with user info, extra
    /// slashes after the scheme, or characters other than visible ASCII.
    package init?(http text: String) {
        guard let url = URLParts(text), url.isHTTP, text.utf8.allSatisfy({ (33..<127).contains($0) }),
            !url.authority.isEmpty, !url.authority.contains("@")
        else { return nil }
        self = url
    }

    /// Whether the scheme is `http` or `https`, in lower case.
    package var isHTTP: Bool { scheme == "http" || scheme == "https" }
    /// `[USER@]HOST[:PORT]`; as in RFC 3986 and libcurl, it ends at the first `/`, `?` or `#`.
    package var authority: Substring { afterScheme.prefix { !"/?#".contains($0) } }
    /// The path, the query and the fragment.
    package var afterAuthority: Substring { afterScheme[authority.endIndex...] }
    /// Empty, or with a leading slash.
    package var path: Substring { afterAuthority.prefix { !"?#".contains($0) } }
    /// ``afterScheme`` split at every slash; there is at least one segment, and segments may be empty.
    package var segments: [String] {
        afterScheme.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
    }
}
