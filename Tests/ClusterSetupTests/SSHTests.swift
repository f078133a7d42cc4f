import ClusterFile
import ClusterModel
import LinuxSystem
import TLS
import Testing

@testable import ClusterSetup

struct SSHTests {
    private static let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA"

    private func host(_ name: String = "n1", keys: [String] = []) -> Host {
        var host = Host(name: NodeID(rawValue: name), ssh: SSHDestination(user: "debian", host: name))
        host.hostKeys = keys
        return host
    }

    private func arguments(_ host: Host, _ options: ClusterFile.SSH = .init()) throws -> [String] {
        try SSHArguments(options: options).arguments(for: host) {
            SSHArguments.Files(socket: "/tmp/\($0.name)", knownHosts: "/tmp/\($0.name).keys")
        }
    }

    private func bash(_ bytes: [UInt8]) async throws -> ProgramResult {
        try await ProcessRunner.run(ProgramCommand("bash", ["-s"]), input: bytes, timeout: .seconds(60))
    }

    @Test(arguments: ["", "a b", "it's", "'\u{301}; echo no", "$(id) `id` \\ \" \n *", "-n"])
    func aValueStaysOneWord(text: String) async throws {
        let result = try await bash(RemoteScript(command: RemoteScript.quoting(["printf", "[%s]", text])).bytes)
        #expect(RemoteScript.output(in: result.output) == "[\(text)]")
    }

    @Test func aScriptReadsItsInputAndKeepsItsStatus() async throws {
        let input = Array("echo no\n\0}\n".utf8)
        let result = try await bash(RemoteScript(command: "cat; (exit 3)", input: input).bytes)
        #expect(RemoteScript.output(in: result.output).map { Array($0.utf8) } == input)
        #expect(result.exit == .exited(code: 3))
    }

    @Test func aScriptThatIsCutOffDoesNothing() async throws {
        let bytes = RemoteScript(command: "echo first second").bytes
        for missing in [2, 8, 15] {
            let result = try await bash(Array(bytes.dropLast(missing)))
            #expect(RemoteScript.output(in: result.output) == "")
        }
    }

    @Test func theOutputOfALoginIsDropped() {
        #expect(RemoteScript.output(in: Array("Welcome.\(RemoteScript.marker)\n{}".utf8)) == "{}")
        #expect(RemoteScript.output(in: Array("Please log in as the user debian.\n".utf8)) == nil)
    }

    @Test func aPinnedKeyIsTheOnlyOneEvenIfNewKeysAreAccepted() throws {
        var options = ClusterFile.SSH()
        #expect(try arguments(host(), options).contains("StrictHostKeyChecking=yes"))
        options.acceptsNewKeys = true
        options.knownHosts = "/a b/100%"
        #expect(try arguments(host(), options).contains(#"UserKnownHostsFile="/a b/100%%""#))
        let pinned = try arguments(host(keys: [Self.key]), options)
        #expect(pinned.filter { $0.hasPrefix("StrictHostKeyChecking") } == ["StrictHostKeyChecking=yes"])
        #expect(pinned.filter { $0.hasPrefix("UserKnownHostsFile") } == [#"UserKnownHostsFile="/tmp/n1.keys""#])
    }

    @Test func aJumpHostHasItsOwnKeys() throws {
        var (inner, outer) = (host(), host("front", keys: [Self.key]))
        outer.key = "/keys/100%"
        inner.jump = [outer]
        let command = try #require(try arguments(inner).first { $0.hasPrefix("ProxyCommand=") })
        #expect(command.contains(#"'UserKnownHostsFile="/tmp/front.keys"'"#))
        // Each of the two programs expands it once.
        #expect(command.contains(#"'IdentityFile="/keys/100%%%%"'"#))
    }

    @Test(arguments: [
        (255, false, "No ED25519 host key is known for n1\nHost key verification failed.", "refused", "not known"),
        (255, false, "REMOTE HOST IDENTIFICATION HAS CHANGED!\nHost key verification failed.", "refused", "changed"),
        (255, false, "debian@n1: Permission denied (publickey).", "refused", "ssh-agent"),
        (255, false, "ssh: connect to host n1 port 22: Connection refused", "unreachable", "'ssh debian@n1'"),
        (1, false, "sudo: a password is required", "refused", "without a password"),
        (255, true, "", "failed", "was lost"),
        (1, true, "Host key verification failed.\n\u{1B}[2J", "failed", "failed. "),
    ])
    func onlyAScriptThatHasNotBegunIsRepeated(code: Int, hasBegun: Bool, printed: String, kind: String, says: String) {
        let failure = SSHFailure(exit: .exited(code: Int32(code)), hasBegun: hasBegun, printed: printed, host: host())
        #expect("\(failure.kind)" == kind)
        #expect(failure.text.contains(says))
        #expect(!failure.text.contains("\u{1B}"))
    }

    @Test func clustersOfOneNameDifferInTheirAuthority() throws {
        let (cluster, node, site) = (ClusterID(rawValue: "lab"), NodeID(rawValue: "n1"), SiteID(rawValue: "north"))
        let now = WallClock.now()
        let own = try CertificateAuthority.create(cluster: cluster, now: now)
        let other = try CertificateAuthority.create(cluster: cluster, now: now)
        let certificates = try [
            own.issueNode(node, site: site, role: .gateway, now: now).certificate, other.root, own.root,
        ]
        let report = try "version 0.6.0\npackage abc\nidentity yes\n" + certificates.map { try $0.pem }.joined()
        let facts = try HostFacts(report: report) { $0 == "abc" }
        let authority = own.root.fingerprintDigits
        #expect(facts.identity == .init(cluster: cluster, node: node, site: site, role: .gateway, authority: authority))
        #expect(facts.version == "0.6.0")
        #expect(facts.hasPackage)
        #expect(!facts.isAgentRunning)
    }

    @Test func aDamagedIdentityIsNotTakenForAFreshMachine() throws {
        let fresh = try HostFacts(report: "") { $0 != nil }
        #expect(fresh == HostFacts())
        #expect(throws: SetupFailure.self) { try HostFacts(report: "identity yes\n") { _ in true } }
    }
}
