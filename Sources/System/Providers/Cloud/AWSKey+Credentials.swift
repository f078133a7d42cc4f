internal import HTTPClient

extension AWSKey {
    init(from source: CredentialSource, profile: String) throws(ProviderError) {
        let values: [String: String]
        switch source {
        case .environment(let variables): values = variables
        case .file(let path): values = Self.section(profile, of: try CredentialSource.lines(of: path))
        }
        guard let key = AWSKey(variables: values) else {
            let message =
                if ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].allSatisfy({ values[$0]?.isEmpty == false }) {
                    "the access key's id in \(source) has spaces or other invalid characters; copy it again"
                } else if case .file = source {
                    "\(source) needs aws_access_key_id and aws_secret_access_key under [\(printable(profile))]"
                } else {
                    "no credentials; name a file in credentials, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                }
            throw ProviderError(.refused, message)
        }
        self = key
    }

    /// Reads a profile's values, with upper-case keys to match the names of the environment variables.
    private static func section(_ profile: String, of lines: [String]) -> [String: String] {
        var values: [String: String] = [:]
        var isInSection = false
        for line in lines {
            if line.hasPrefix("[") {
                isInSection = [profile, "profile \(profile)"].contains(trimmed(line.dropFirst().prefix { $0 != "]" }))
            } else if isInSection, let equalsSign = line.firstIndex(of: "=") {
                values[trimmed(line[..<equalsSign]).uppercased()] = trimmed(line[equalsSign...].dropFirst())
            }
        }
        return values
    }
}

extension EC2Provider {
    /// A credentials file whose only profile, `default`, has the key of one profile of another file.
    package static func credentials(ofProfile profile: String, in path: String) throws(ProviderError) -> String {
        let key = try AWSKey(from: .file(path), profile: profile)
        return "[default]\naws_access_key_id = \(key.id)\naws_secret_access_key = \(key.secret)\n"
            + (key.sessionToken.map { "aws_session_token = \($0)\n" } ?? "")
    }
}
