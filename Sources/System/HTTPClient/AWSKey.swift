/// An access key of AWS, with which requests to EC2 and S3 are signed.
package struct AWSKey: Sendable {
    /// The public part, which requests carry.
    package let id: String
    /// The part that signs them.
    package let secret: String
    /// Only temporary keys have one.
    package let sessionToken: String?

    /// Reads the variables of AWS's programs; nil when the key is missing or malformed.
    package init?(variables: [String: String]) {
        guard let id = variables["AWS_ACCESS_KEY_ID"], !id.isEmpty,
            let secret = variables["AWS_SECRET_ACCESS_KEY"], !secret.isEmpty,
            // The id becomes part of a header that libcurl does not check.
            id.utf8.allSatisfy({ (33..<127).contains($0) })
        else { return nil }
        self.id = id
        self.secret = secret
        sessionToken = variables["AWS_SESSION_TOKEN"].flatMap { $0.isEmpty ? nil : $0 }
    }
}
