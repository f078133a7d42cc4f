/// An access key of AWS.
package struct AWSKey: Sendable {
    /// What a request shows of it.
    package let id: String
    /// What it is signed with.
    package let secret: String
    /// Of temporary keys.
    package let sessionToken: String?

    /// Takes it from the variables that AWS's programs read; nil when they hold none.
    package init?(variables: [String: String]) { try? self.init(from: .environment(variables), profile: "") }

    init(from source: CredentialSource, profile: String) throws(ProviderError) {
        let values: [String: String]
        switch source {
        case .environment(let variables): values = variables
        case .file(let path): values = Self.section(profile, of: try CredentialSource.lines(of: path))
        }
        guard let id = values["AWS_ACCESS_KEY_ID"], !id.isEmpty, let secret = values["AWS_SECRET_ACCESS_KEY"],
            !secret.isEmpty
        else {
            let words =
                if case .file = source {
                    "\(source) needs aws_access_key_id and aws_secret_access_key under [\(printable(profile))]"
                } else {
                    "no credentials; name a file in credentials, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                }
            throw ProviderError(.refused, words)
        }
        // It becomes part of a header that libcurl does not check.
        guard id.utf8.allSatisfy({ (33..<127).contains($0) }) else {
            throw ProviderError(.refused, "the access key's id in \(source) has spaces or the like; copy it again")
        }
        (self.id, self.secret) = (id, secret)
        sessionToken = values["AWS_SESSION_TOKEN"].flatMap { $0.isEmpty ? nil : $0 }
    }

    /// The values of a profile by their names in capitals, which are those of the environment.
    private static func section(_ profile: String, of lines: [String]) -> [String: String] {
        var values: [String: String] = [:]
        var isInside = false
        for line in lines {
            if line.hasPrefix("[") {
                isInside = [profile, "profile \(profile)"].contains(trimmed(line.dropFirst().prefix { $0 != "]" }))
            } else if isInside, let sign = line.firstIndex(of: "=") {
                values[trimmed(line[..<sign]).uppercased()] = trimmed(line[sign...].dropFirst())
            }
        }
        return values
    }
}
