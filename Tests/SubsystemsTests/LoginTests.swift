import ClusterModel
import ClusterState
import ControlMessages
import HTTPClient
import OpenID
import SwiftProtobuf
import Testing
import Transport

@testable import Users

/// The leader accepts the ID tokens of real providers, and none of those that have fooled other systems.
final class LoginTests {
    private static let start = 1_800_000_000.0
    private let server: ScriptedProvider
    private let key = ProviderKey("one")
    private let verifier: IDTokenVerifier
    private var provider = LoginProvider(name: "lab", issuer: ScriptedProvider.issuer, clientID: "godwit")
    private var now = start

    init() throws {
        server = try ScriptedProvider()
        verifier = IDTokenVerifier(http: server, minimumFetchInterval: .zero)
        provider.mappings = [GroupMapping(group: "physics", role: .submit)]
        try server.publish(key)
    }

    private func claims(_ changes: [String: Any] = [:]) -> [String: Any] {
        let usual: [String: Any] = [
            "iss": ScriptedProvider.issuer, "aud": "godwit", "sub": "17", "iat": now, "exp": now + 300,
            "groups": ["physics"], "preferred_username": "ada",
        ]
        return usual.merging(changes) { $1 }
    }

    private func read(_ token: String) async throws -> Login {
        let request = WireLoginRequest.with { ($0.idToken, $0.accessToken) = (token, "access") }
        return try await LoginHandler.read(
            request,
            of: provider,
            key: "abc",
            verifier: verifier,
            now: Timestamp(seconds: now)
        ).login
    }

    /// Empty when the token is accepted.
    private func refusal(_ token: String) async -> String {
        do { _ = try await read(token) } catch { return "\(error)" }
        return ""
    }

    private func refusal(with changes: [String: Any]) async throws -> String {
        await refusal(try key.token(claims(changes)))
    }

    @Test(arguments: ["RS256", "ES256"])
    func `A signature counts only for what was signed`(algorithm: String) async throws {
        let key = ProviderKey("two", algorithm: algorithm)
        try server.publish(key)
        // Often enough for numbers that begin with a zero or a one bit.
        for _ in 0..<20 { #expect(try await read(key.token(claims())).subject == "17") }
        var parts = try key.token(claims()).split(separator: ".")
        parts[1] = try key.token(claims(["sub": "18"])).split(separator: ".")[1]
        #expect(await refusal(parts.joined(separator: ".")).contains("not signed with a key"))
    }

    @Test func `Other algorithms, and keys that the token names, are refused`() async throws {
        for algorithm in ["none", "HS256", "es256"] {
            #expect(await refusal(try key.token(claims(), header: ["alg": algorithm])).contains("RS256 or ES256"))
        }
        let own = ProviderKey("one")
        try server.answer("other", with: ["keys": [own.published]])
        let header: [String: Any] = ["jwk": own.published, "jku": ScriptedProvider.issuer + "/other"]
        #expect(await refusal(try own.token(claims(), header: header)).contains("not signed with a key"))
        #expect(server.asked("other").isEmpty)
    }

    @Test func `Keys are fetched again for an unknown one, and regularly`() async throws {
        for _ in 0..<3 { #expect(try await refusal(with: [:]) == "") }
        #expect(server.asked("jwks_uri").count == 1)
        let next = ProviderKey("two")
        try server.publish(key, next)
        #expect(await refusal(try next.token(claims())) == "")
        try server.publish(next)
        now += 3600
        #expect(try await refusal(with: [:]).contains("not signed with a key"))
    }

    @Test func `Fetches are a pause apart`() async throws {
        let slow = IDTokenVerifier(http: server, minimumFetchInterval: .milliseconds(20))
        let (token, began) = (try ProviderKey("two").token(claims()), ContinuousClock.now)
        for _ in 0..<3 { _ = try? await slow.verify(token, of: provider.openID, now: Timestamp(seconds: now)) }
        #expect(began.duration(to: .now) >= .milliseconds(40))
    }

    @Test func `A failure to fetch keys is not remembered`() async throws {
        try server.answer("jwks_uri", status: 503, with: [:])
        #expect(try await refusal(with: [:]).contains("503"))
        try server.publish(key)
        #expect(try await refusal(with: [:]) == "")
    }

    @Test func `The audience and the issuer must be ours`() async throws {
        #expect(try await refusal(with: ["aud": ["wiki", "godwit"], "azp": "godwit"]) == "")
        for changes: [String: Any] in [["aud": "wiki"], ["aud": ["godwit2"]], ["aud": 1], ["azp": "wiki"]] {
            #expect(try await refusal(with: changes).contains("not issued for client"))
        }
        #expect(try await refusal(with: ["iss": ScriptedProvider.issuer + "/"]).contains("was issued by"))
        try server.answer(".well-known/openid-configuration", with: ["issuer": "https://other.example.org"])
        #expect(await refusal(try ProviderKey("two").token(claims())).contains("calls itself"))
    }

    @Test func `An access token is no ID token`() async throws {
        #expect(await refusal(try key.token(claims(), header: ["typ": "at+jwt"])).contains("not an ID token"))
        #expect(try await refusal(with: ["typ": "Bearer"]).contains("not an ID token"))
    }

    @Test func `Clocks may differ by a minute, and a refusal gives the difference`() async throws {
        #expect(try await refusal(with: ["iat": now + 59, "nbf": now + 59]) == "")
        #expect(try await refusal(with: ["iat": now - 300, "exp": now - 59]) == "")
        #expect(try await refusal(with: ["nbf": now + 90]).contains("too early by 90 s"))
        #expect(try await refusal(with: ["iat": now - 300, "exp": now - 61]).contains("too old by 61 s"))
        #expect(try await refusal(with: ["iat": now - 700, "exp": 1e300]).contains("too old by 100 s"))
        #expect(try await refusal(with: ["exp": "never"]).contains("does not say"))
    }

    @Test func `A second signature does not make a second token`() async throws {
        let (first, second) = (try key.token(claims()), try key.token(claims()))
        #expect(first != second)
        #expect(try await read(first).tokenHash == read(second).tokenHash)
    }

    @Test func `The nonce binds a token to a key, and is required without the device flow`() async throws {
        #expect(try await refusal(with: ["nonce": "other"]).contains("another key"))
        provider.allowsDeviceFlow = false
        #expect(try await refusal(with: [:]).contains("turned off"))
        #expect(try await refusal(with: ["nonce": "abc"]) == "")
    }

    @Test func `Of a thousand groups only the mapped ones are kept`() async throws {
        let groups = (0..<1000).map { "urn:mace:example.org:group:physics\($0)" } + ["physics"]
        #expect(try await read(key.token(claims(["groups": groups]))).groups == ["physics"])
    }

    @Test func `Groups are found where real providers put them`() async throws {
        let places: [(String, [String: Any])] = [
            ("wlcg.groups", ["wlcg.groups": ["physics"]]),
            ("realm_access.roles", ["realm_access": ["roles": ["physics"]]]),
            ("group", ["group": "physics"]),
        ]
        for (name, changes) in places {
            provider.groupsClaim = name
            #expect(try await read(key.token(claims(changes))).groups == ["physics"], "\(name)")
            #expect(try await read(key.token(claims())).groups.isEmpty, "\(name)")
        }
    }

    @Test func `Userinfo counts only for the same subject`() async throws {
        (provider.usesUserinfo, provider.groupsClaim) = (true, "entitlements")
        try server.answer(
            "userinfo_endpoint",
            with: ["sub": "17", "entitlements": ["physics"]],
            ["sub": "18", "entitlements": ["physics"]]
        )
        #expect(try await read(key.token(claims())).groups == ["physics"])
        #expect(server.asked("userinfo_endpoint").first?.headers["Authorization"] == "Bearer access")
        #expect(try await refusal(with: [:]).contains("different users"))
    }

    @Test(arguments: [
        "", "a.b", "..", "e30.e30.", "é.e30.e30", base64URL(Array(repeating: 0x5B, count: 9000)) + ".e30.AA",
    ])
    func `What is no token is refused without asking the provider`(text: String) async {
        #expect(await refusal(text) != "" && server.asked("").isEmpty)
    }

    @Test(arguments: ["http://sso.example.org", "http://127.0.0.1.example.org", "http://localhost:1.example.org"])
    func `Only the loopback may use http`(issuer: String) async {
        await #expect(throws: OpenIDError.self) {
            try await OpenIDProvider(issuer: issuer, clientID: "godwit").discover(with: server)
        }
        #expect(server.asked("").isEmpty)
    }

    @Test func `The code flow sends the challenge of RFC 7636, and tells a refusal whatever its status is`()
        async throws
    {
        let client = try await OpenIDClient(provider.openID, scopes: ["email"], http: server)
        let secret = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
        let address = try client.authorizationURL(
            redirect: "http://127.0.0.1:1/callback",
            state: "s",
            nonce: "n",
            verifier: secret
        )
        #expect(address.contains("&code_challenge=E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM&"))
        try server.answer("token_endpoint", status: 403, with: ["error": "invalid_code"])
        for (query, words) in [
            (["code": "c"], "invalid_code"), (["error": "access_denied"], "access_denied"),
            (["code": "c", "iss": "https://other.example.org"], "does not come from"),
        ] {
            let error = await #expect(throws: OpenIDError.self) {
                try await client.redeem(query, redirect: "", verifier: secret)
            }
            #expect(error?.description.contains(words) == true)
        }
        #expect(server.asked("token_endpoint").count == 1)
    }

    @Test func `The device flow slows down when told, and ends with its code`() async throws {
        let client = try await OpenIDClient(provider.openID, scopes: [], http: server)
        let code: [String: Any] = [
            "device_code": "d", "user_code": "U", "verification_uri": "v", "interval": 2, "expires_in": 30,
        ]
        try server.answer("device_authorization_endpoint", with: code)
        try server.answer(
            "token_endpoint",
            with: ["error": "authorization_pending"],
            ["error": "slow_down"],
            ["id_token": "t"]
        )
        let request = try await client.requestDeviceCode(verifier: "v")
        var pauses: [Duration] = []
        let tokens = try await client.wait(for: request) { pauses.append($0) }
        #expect(tokens.id == "t" && pauses == [.seconds(2), .seconds(2), .seconds(7)])
        try server.answer("token_endpoint", status: 400, with: ["error": "authorization_pending"])
        await #expect(throws: OpenIDError.self) { try await client.wait(for: request) { _ in } }
    }

    @Test func `The device flow has the PKCE that Keycloak requires, and reads Google's address`() async throws {
        let client = try await OpenIDClient(provider.openID, scopes: [], http: server)
        let secret = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
        try server.answer(
            "device_authorization_endpoint",
            with: ["device_code": "d", "user_code": "U", "verification_url": "v"]
        )
        try server.answer("token_endpoint", with: ["id_token": "t"])
        let request = try await client.requestDeviceCode(verifier: secret)
        _ = try await client.wait(for: request) { _ in }
        #expect(request.verificationURL == "v")
        let challenge = "code_challenge=E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM&code_challenge_method=S256"
        #expect(server.lastForm("device_authorization_endpoint").contains(challenge))
        #expect(server.lastForm("token_endpoint").contains("code_verifier=\(secret)"))
    }

    @Test func `The client secret is added only to the steps of a login, and never comes back`() async throws {
        let time = Timestamp(seconds: now)
        let relay = try await verifier.confidentialClient(of: provider.openID, secret: "a:b", scopes: [], now: time)
        let code = ["grant_type": "authorization_code", "code": "c", "code_verifier": "v", "redirect_uri": "r"]
        for change in [["grant_type": "client_credentials"], ["grant_type": "refresh_token"], ["code_verifier": ""]] {
            let form = code.merging(change) { $1 }
            await #expect(throws: OpenIDError.self) { try await relay.post(form) }
        }
        #expect(server.asked("token_endpoint").isEmpty)
        try server.answer(
            "token_endpoint",
            with: ["id_token": "t", "refresh_token": "r"],
            ["error_description": "not a:b, Z29kd2l0OmElM0Fi"]
        )
        #expect(try await relay.post(code) == ["id_token": "t"])
        #expect(try await relay.post(code) == ["error_description": "not ***, ***"])
        #expect(server.asked("token_endpoint").last?.login == "godwit:a%3Ab")
        try server.answer("device_authorization_endpoint", with: ["interval": 2])
        #expect(
            try await relay.post(["code_challenge": "c", "scope": "admin", "audience": "admin"]) == ["interval": "2.0"]
        )
        #expect(!server.lastForm("device_authorization_endpoint").contains("admin"))
    }

    @Test func `A person or a domain is admitted only by a verified address or the subject`() async throws {
        provider.mappings = try [("email", "Kay@example.org"), ("domain", "uk.org"), ("subject", "Xy")].map {
            kind,
            value in
            var wire = WireGroupMapping()
            wire.role = "submit"
            wire.kind = kind
            wire.value = value
            return try GroupMapping(wire)
        }
        func groups(_ changes: [String: Any]) async throws -> [String] {
            try await read(key.token(claims(changes))).groups
        }
        #expect(try await groups(["email": "kay@EXAMPLE.org", "email_verified": true]) == ["email:kay@example.org"])
        #expect(try await groups(["email": "a@uk.org", "email_verified": "true"]) == ["domain:uk.org"])
        #expect(try await groups(["sub": "Xy"]) == ["subject:Xy"])
        let strangers: [[String: Any]] = [
            ["sub": "xy"], ["email": "a@uk.org"], ["email": "a@uk.org", "email_verified": false],
            ["groups": provider.mappings.map(\.group)],
        ]
        for changes in strangers { #expect(try await groups(changes).isEmpty) }
        for address in ["a@x.uk.org", "a@uk.org@x.org", "a@x.org@uk.org", "a@u\u{212A}.org", "uk.org"] {
            #expect(try await groups(["email": address, "email_verified": true]).isEmpty, "\(address)")
        }
        provider.usesUserinfo = true
        try server.answer("userinfo_endpoint", with: ["sub": "17", "email": "a@uk.org"])
        #expect(try await groups(["email": "a@x.org", "email_verified": true]).isEmpty)
    }

    @Test func `A token cannot outlive the credential that makes it`() throws {
        let (now, limit) = (Timestamp(seconds: now), Timestamp(seconds: now + 60))
        #expect(try TokenHandler.expiry(WireTokenCreateRequest(), limit: limit, now: now) == limit)
        for seconds in [61, -1, .nan, .infinity] {
            #expect(throws: RPCFailure.self) {
                try TokenHandler.expiry(.with { $0.lifetimeSeconds = seconds }, limit: limit, now: now)
            }
        }
    }

    @Test func `A set-up job keeps its own variables, but not those of the login`() throws {
        let text = try SetupJobs.document(
            "name: a\nenv: {A: 1, LOGIN_USER: x}\n",
            name: "b",
            environment: [("LOGIN_USER", "no")]
        )
        #expect(text == "name: b\nenv:\n  LOGIN_USER: \"no\"\n  A: 1\n")
    }
}
