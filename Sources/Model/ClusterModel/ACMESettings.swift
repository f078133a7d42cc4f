/// Where and how certificates are ordered with ACME (RFC 8555).
package struct ACMESettings: Sendable, Equatable {
    /// The URL of the CA's directory; nil turns ACME off.
    package var server: String?
    /// The mail address of the account.
    package var email: String?
    /// The name of one of lego's DNS providers; nil means the HTTP challenge.
    package var dnsProvider: String?
    /// The file with the key of an account that exists already; nil means that Godwit registers one.
    package var accountKeyFile: String?
    /// Further options for lego.
    package var options: [String] = []
    /// For how many new host names one user's routes may order certificates within seven days.
    package var newHostsPerWeek = 20

    package init() {}

    /// The pauses after failed orders; Let's Encrypt allows five failures an hour for a host name.
    package static let backoff = Backoff(first: .seconds(120), maximum: .seconds(3600))

    /// When to renew a certificate: after two thirds of the time from its arrival until it expires.
    package static func renewalTime(received: Timestamp, notAfter: Timestamp) -> Timestamp {
        received + max((notAfter - received) / 3 * 2, .seconds(10))
    }

    /// Whether a text is an https URL, as ACME requires.
    package static func isServer(_ text: String) -> Bool { NotifyRules.isURL(text) && text.hasPrefix("https://") }
}
