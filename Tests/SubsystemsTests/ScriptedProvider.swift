import COpenSSL
import ClusterModel
import Foundation
import HTTPClient
import Synchronization

/// A key with which a provider signs.
@safe final class ProviderKey {
    let id: String
    let algorithm: String
    private var key: OpaquePointer?

    init(_ id: String, algorithm: String = "ES256") {
        (self.id, self.algorithm) = (id, algorithm)
        let context = unsafe EVP_PKEY_CTX_new_id(algorithm == "ES256" ? EVP_PKEY_EC : EVP_PKEY_RSA, nil)
        defer { unsafe EVP_PKEY_CTX_free(context) }
        unsafe EVP_PKEY_keygen_init(context)
        if algorithm == "ES256" { unsafe EVP_PKEY_CTX_set_ec_paramgen_curve_nid(context, NID_X9_62_prime256v1) }
        unsafe EVP_PKEY_keygen(context, &key)
    }

    deinit { unsafe EVP_PKEY_free(key) }

    /// The public half as a JSON Web Key.
    var published: [String: String] {
        var buffer: UnsafeMutablePointer<UInt8>?
        let count = unsafe Int(i2d_PUBKEY(key, &buffer))
        defer { unsafe CRYPTO_free(buffer, nil, 0) }
        let info = unsafe Array(UnsafeBufferPointer(start: buffer, count: count))
        guard algorithm == "ES256" else {
            return ["kid": id, "kty": "RSA", "n": base64URL(Array(info.dropLast(5).suffix(256))), "e": "AQAB"]
        }
        let (x, y) = (Array(info.suffix(64).prefix(32)), Array(info.suffix(32)))
        return ["kid": id, "kty": "EC", "crv": "P-256", "x": base64URL(x), "y": base64URL(y)]
    }

    func token(_ claims: [String: Any], header: [String: Any] = [:]) throws -> String {
        let parts = [header.merging(["alg": algorithm, "kid": id]) { own, _ in own }, claims]
        let signed = try parts.map { base64URL(try json($0)) }.joined(separator: ".")
        let context = unsafe EVP_MD_CTX_new()
        defer { unsafe EVP_MD_CTX_free(context) }
        var (signature, count) = ([UInt8](repeating: 0, count: 256), 256)
        unsafe EVP_DigestSignInit(context, nil, EVP_sha256(), nil, key)
        unsafe EVP_DigestSign(context, &signature, &count, Array(signed.utf8), signed.utf8.count)
        if algorithm == "ES256" {
            let end = 4 + Int(signature[3])
            signature = [signature[4..<end], signature[end + 2..<count]].flatMap {
                ([UInt8](repeating: 0, count: 32) + $0).suffix(32)
            }
        }
        return signed + "." + base64URL(signature)
    }
}

private func json(_ object: [String: Any]) throws -> [UInt8] {
    Array(try JSONSerialization.data(withJSONObject: object, options: .sortedKeys))
}

/// An OpenID Connect provider that answers what a test says.
final class ScriptedProvider: HTTPClient {
    static let issuer = "https://sso.example.org"

    /// By path; the last one of each is repeated.
    private let answers = Mutex<[String: [HTTPResponse]]>([:])
    private let requests = Mutex<[HTTPRequest]>([])

    init() throws {
        let names = [
            "jwks_uri", "userinfo_endpoint", "authorization_endpoint", "token_endpoint",
            "device_authorization_endpoint",
        ]
        var metadata = Dictionary(uniqueKeysWithValues: names.map { ($0, "\(Self.issuer)/\($0)") })
        metadata["issuer"] = Self.issuer
        try answer(".well-known/openid-configuration", with: metadata)
    }

    func answer(_ path: String, status: Int = 200, with bodies: [String: Any]...) throws {
        let list = try bodies.map { HTTPResponse(status: status, body: try json($0)) }
        answers.withLock { $0["\(Self.issuer)/\(path)"] = list }
    }

    func publish(_ keys: ProviderKey...) throws { try answer("jwks_uri", with: ["keys": keys.map(\.published)]) }

    func asked(_ path: String) -> [HTTPRequest] { requests.withLock { $0.filter { $0.url.hasSuffix(path) } } }

    func lastForm(_ path: String) -> String { asked(path).last?.body ?? "" }

    func send(_ request: HTTPRequest) async -> HTTPResponse {
        requests.withLock { $0.append(request) }
        return answers.withLock { answers in
            guard let list = answers[request.url] else { return HTTPResponse(status: 404) }
            if list.count > 1 { answers[request.url]?.removeFirst() }
            return list[0]
        }
    }
}
