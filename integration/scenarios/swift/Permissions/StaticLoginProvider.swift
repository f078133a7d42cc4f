import ClusterModel
import HTTPClient
import LinuxSystem

/// The part of an OpenID Connect provider that a leader needs: its metadata and its key, as files on the loopback.
struct StaticLoginProvider {
    static let client = "godwit"

    let issuer: String
    private let folder: String

    init(_ run: ScenarioRun) async throws {
        let port = try AgentProcess.freePort()
        issuer = "http://127.0.0.1:\(port)"
        folder = run.folder + "/provider"
        let served = folder + "/served"
        try FileSystem.createFolder(served + "/.well-known")
        try run.serve(
            "provider",
            ProgramCommand("python3", ["-m", "http.server", "-b", "127.0.0.1", "-d", served, "\(port)"])
        )
        _ = try await openssl("genrsa -out key 2048")
        // In DER, the exponent takes the five bytes after the modulus.
        let modulus = try await openssl("rsa -in key -pubout -outform DER").dropLast(5).suffix(256)
        try FileSystem.replace(
            served + "/keys",
            with: #"{"keys": [{"kty": "RSA", "e": "AQAB", "n": "\#(base64URL(Array(modulus)))"}]}"#
        )
        try FileSystem.replace(
            served + "/.well-known/openid-configuration",
            with: #"{"issuer": "\#(issuer)", "jwks_uri": "\#(issuer)/keys"}"#
        )
        var request = HTTPRequest("GET", issuer)
        request.isDirect = true
        _ = try await run.eventually("the provider's start") { try await CurlClient.shared.send(request) }
    }

    func idToken(of user: String, group: String, nonce: String) async throws -> String {
        let now = Int(WallClock.now().seconds)
        let claims = """
            {"iss": "\(issuer)", "aud": "\(Self.client)", "iat": \(now), "exp": \(now + 300), "nonce": "\(nonce)",
             "sub": "\(user)", "preferred_username": "\(user)", "groups": ["\(group)"]}
            """
        let signed = [#"{"alg": "RS256"}"#, claims].map { base64URL(Array($0.utf8)) }.joined(separator: ".")
        try FileSystem.replace(folder + "/signed", with: signed)
        return try await signed + "." + base64URL(openssl("dgst -sha256 -sign key signed"))
    }

    private func openssl(_ line: String) async throws -> [UInt8] {
        let command = ProgramCommand("openssl", line.split(separator: " ").map(String.init), workingDirectory: folder)
        let result = try await ProcessRunner.run(command, timeout: .seconds(60))
        try expect(result.isSuccess, "`openssl \(line)` failed: \(result.errorMessage)")
        return result.output
    }
}
