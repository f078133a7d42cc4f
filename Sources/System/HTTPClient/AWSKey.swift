internal import ClusterModel

/// An AWS access key for signing EC2 and S3 requests.
package struct AWSKey: Sendable {
    /// The access key ID, which is sent with each request.
    package let id: String
    /// The secret access key, which signs requests.
    package let secret: String
    /// The session token; nil unless the key is temporary.
    package let sessionToken: String?

    /// Reads the standard `AWS_` environment variables; returns nil if the key is missing or malformed.
    package init?(variables: [String: String]) {
        guard let id = variables["AWS_ACCESS_KEY_ID"], !id.isEmpty,
            let secret = variables["AWS_SECRET_ACCESS_KEY"], !secret.isEmpty,
            // Allow only visible ASCII, because the ID becomes part of a header that libcurl does not check.
            id.utf8.allSatisfy({ (33..<127).contains($0) })
        else { return nil }
        self.id = id
        self.secret = secret
        sessionToken = variables["AWS_SESSION_TOKEN"].flatMap { $0.isEmpty ? nil : $0 }
    }

    /// The `NAME=value` lines of a secret, with the names in upper case.
    package static func variables(in secret: [UInt8]) -> [String: String] {
        var values: [String: String] = [:]
        for line in ((try? TextDecoder.read(secret)) ?? "").split(separator: "\n") {
            let parts = line.trimmingPrefix("export ").split(separator: "=", maxSplits: 1)
            let fields = parts.map { String($0.filter { !$0.isWhitespace && !"\"'".contains($0) }) }
            if fields.count == 2 { values[fields[0].uppercased()] = fields[1] }
        }
        return values
    }
}
