import HTTPClient
import Providers
import Testing

/// Settings and credentials of both clouds.
struct CloudSettingsTests {
    private let empty = ScriptedCloud.step("DescribeInstances", 200, "<DescribeInstancesResponse/>")

    private func ec2(
        _ pairs: KeyValuePairs<String, String>,
        _ environment: [String: String] = [:],
        _ cloud: ScriptedCloud = ScriptedCloud([])
    ) -> (value: EC2Provider?, problems: [String]) {
        readSettings(pairs, keys: EC2Provider.keys) {
            EC2Provider($0, reader: &$1, environment: environment, http: cloud)
        }
    }

    private func openStack(
        _ pairs: KeyValuePairs<String, String>,
        _ cloud: ScriptedCloud = ScriptedCloud([])
    ) -> (value: OpenStackProvider?, problems: [String]) {
        readSettings(pairs, keys: OpenStackProvider.keys) {
            OpenStackProvider($0, reader: &$1, environment: [:], http: cloud)
        }
    }

    @Test func everyProblemHasItsPlace() {
        let (provider, problems) = ec2([
            "kind": "ec2", "regoin": "a", "endpoint": "https://me:hunter2@a", "caFile": "a.pem",
        ])
        #expect(provider == nil)
        #expect(
            problems.map { $0.prefix { $0 != ";" } } == [
                "line 2, column 1: regoin: unknown key 'regoin'",
                "line 1, column 1: region: expected a region such as eu-central-1",
                "line 3, column 1: endpoint: expected a URL with https:// or http://, without user or query",
                "line 4, column 1: caFile: expected an absolute path, found 'a.pem'",
                "line 1, column 1: credentials: no credentials",
            ]
        )
        let other = openStack(["interface": "pubic", "credentials": "/dev/null"])
        #expect(other.value == nil && other.problems.count == 2)
        #expect(
            other.problems.joined().contains("did you mean 'public'?")
                && other.problems.joined().contains("not a regular file")
        )
    }

    @Test func theEnvironmentIsEnough() async throws {
        let cloud = ScriptedCloud([empty])
        let environment = ["AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "s"]
        _ = try await #require(ec2([:], environment, cloud).value).list(of: "a")
        #expect(cloud.requests.map(\.url) == ["https://ec2.eu-west-1.amazonaws.com/"])
    }

    @Test func aKeyIsReadForEachCall() async throws {
        func text(_ id: String) -> String {
            "[default]\naws_access_key_id = other\naws_session_token = other\n\n[ work ]\r\n# aws_session_token = old\n"
                + "aws_access_key_id=\(id)\r\naws_secret_access_key = s=\n[last]\naws_access_key_id = other\n"
        }
        let (file, cloud) = (try CredentialFile(text("one")), ScriptedCloud([empty, empty]))
        let provider = try #require(
            ec2(["region": "r", "credentials": file.path, "profile": "work"], [:], cloud).value
        )
        _ = try await provider.list(of: "a")
        try file.write(text("two"))
        _ = try await provider.list(of: "a")
        #expect(
            cloud.requests.map { [$0.signature?.key, $0.signature?.secret, $0.headers["X-Amz-Security-Token"]] } == [
                ["one", "s=", nil], ["two", "s=", nil],
            ]
        )
        #expect(ec2(["region": "r", "credentials": file.path]).problems.joined().contains("under [default]"))
        for mode: UInt32 in [0o640, 0o604, 0o620] {
            try file.write(text("three"), mode: mode)
            await expectFailure(.refused, saying: "chmod 600") { _ = try await provider.list(of: "a") }
        }
    }

    @Test(arguments: [
        (#"'a $b "c'"#, #"a $b \"c"#), (#""a \$b \d" # comment"#, #"a $b \\d"#), (#"a\ b#c; true"#, "a b#c"),
        (#"'a'\''b'"#, "a'b"),
    ])
    func anOpenrcIsReadAsAShellWould(written: String, json: String) async throws {
        let file = try CredentialFile(
            "#!/bin/sh\nunset OS_TENANT_ID\nexport OS_USERNAME=u\nOS_PROJECT_ID=p\nexport OS_USER_DOMAIN_NAME=\"D\"\n"
                + "if [ -z \"$OS_X\" ]; then unset OS_X; fi\n  export OS_PASSWORD=\(written)\n"
        )
        let login = #""user":{"name":"u","domain":{"name":"D"},"password":"\#(json)"}}},"scope":{"project":{"id":"p"}}"#
        let cloud = ScriptedCloud([ScriptedCloud.step(login, 401)])
        let provider = try #require(
            openStack(["credentials": file.path, "authURL": "https://k.invalid/v3/"], cloud).value
        )
        await expectFailure(.refused, saying: "Keystone: status 401") { _ = try await provider.list(of: "a") }
        #expect(cloud.requests.map(\.url) == ["https://k.invalid/v3/auth/tokens"])
        #expect(openStack(["credentials": file.path]).problems.joined().contains("Keystone URL is missing"))
    }

    @Test(arguments: ["$hunter2", "\"$(hunter2)\"", "`hunter2`", "'hunter2"])
    func anOpenrcIsNeverRun(written: String) throws {
        let file = try CredentialFile("export OS_PASSWORD=\(written)\n")
        let problems = openStack(["credentials": file.path]).problems.joined()
        #expect(problems.contains("OS_PASSWORD in \(file.path) needs a shell") && !problems.contains("hunter2"))
    }

    @Test func newCredentialsGetANewToken() async throws {
        func text(_ secret: String) -> String {
            "OS_AUTH_URL=https://k.invalid\nOS_APPLICATION_CREDENTIAL_ID=a\nOS_APPLICATION_CREDENTIAL_SECRET=\(secret)"
        }
        let steps = ["one", "two"].flatMap {
            [
                ScriptedCloud.step(#""secret":"\#($0)""#, 201, #"{"token":{}}"#, headers: ["x-subject-token": $0]),
                ScriptedCloud.step("GET https://n.invalid/servers", 200, #"{"servers":[]}"#),
            ]
        }
        let (file, cloud) = (try CredentialFile(text("one")), ScriptedCloud(steps))
        let provider = try #require(
            openStack(["credentials": file.path, "endpoint": "https://n.invalid"], cloud).value
        )
        _ = try await provider.list(of: "a")
        try file.write(text("two"))
        _ = try await provider.list(of: "a")
        #expect(cloud.isPlayed)
    }
}
