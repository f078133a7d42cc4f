import ClusterModel
import FoundationEssentials
import HTTPClient

/// Posts the forms of an ``OpenIDClient`` that does not know the client secret.
package protocol OpenIDRelay: Sendable {
    /// Sends a form to the provider, and returns the fields of the response.
    func post(_ form: [String: String]) async throws(OpenIDError) -> [String: String]
}

/// Adds the client secret to the requests of a login.
///
/// The forms come from people who have not logged in yet. So only the three steps of the code and device flows pass,
/// with PKCE and the configured scopes, and no refresh token is returned.
package struct ConfidentialClient: OpenIDRelay {
    private static let valueByteLimit = 8192
    private static let responseFields = [
        "id_token", "access_token", "device_code", "user_code", "verification_uri", "verification_url",
        "verification_uri_complete", "interval", "expires_in", "error", "error_description",
    ]

    let provider: OpenIDProvider
    let secret: String
    let scopes: [String]
    let metadata: Claims
    let http: any HTTPClient

    package func post(_ form: [String: String]) async throws(OpenIDError) -> [String: String] {
        let response = try await provider.post(checked(form), secret: secret, metadata: metadata, with: http)
        var fields: [String: String] = [:]
        for name in Self.responseFields {
            fields[name] = response[name]?.text ?? response[name]?.number?.description
        }
        // A provider may quote the request in its error message.
        let basicLogin = "\(percentEncoded(provider.clientID)):\(percentEncoded(secret))"
        let encodings = [Data(basicLogin.utf8).base64EncodedString(), secret, percentEncoded(secret)]
        for name in ["error", "error_description"] {
            for encoding in encodings { fields[name] = fields[name]?.replacing(encoding, with: "***") }
        }
        return fields
    }

    private func checked(_ form: [String: String]) throws(OpenIDError) -> [String: String] {
        var allowed: [String: String] = [:]
        let names: [String]
        switch form["grant_type"] {
        case nil:
            names = ["code_challenge"]
            allowed = ["scope": OpenIDClient.scope(with: scopes), "code_challenge_method": "S256"]
        case "authorization_code": names = ["grant_type", "code", "code_verifier", "redirect_uri"]
        case OpenIDClient.deviceGrant: names = ["grant_type", "device_code", "code_verifier"]
        default: throw OpenIDError("only authorization codes and device codes are redeemed; use `godwit login`")
        }
        for name in names {
            guard let value = form[name], (1...Self.valueByteLimit).contains(value.utf8.count) else {
                throw OpenIDError("the request has no valid \(name); log in again")
            }
            allowed[name] = value
        }
        return allowed
    }
}
