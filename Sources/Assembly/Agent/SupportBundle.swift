import AgentConfiguration
import ControlMessages
import JobModel
import LinuxSystem
import NIO
import SwiftProtobuf
import TLS
import Transport

/// The text that `godwitd doctor --bundle` writes for a bug report.
///
/// It is built from a fixed list of sources, none of which should contain a secret. It includes no state files,
/// environment variables or jobs. Redaction is a second line of defence. If a source fails, its error appears in its
/// place.
struct SupportBundle {
    private static let logLineCount = "2000"
    private static let timeout = Duration.seconds(10)

    /// Nil if the configuration is invalid.
    var configuration: AgentConfiguration?
    var capabilities: [PrerequisiteReport]
    /// The agent's log; nil reads the journal.
    var logPath: String?

    func text() async -> String {
        var text = "godwitd \(productVersion), Linux \(Machine.kernelRelease), \(WallClock.now())\n"
        func add(_ title: String, _ body: () async throws -> String) async {
            text += "\n===== \(title) =====\n"
            do { text += try await body() + "\n" } catch { text += "not available: \(error)\n" }
        }
        await add("capabilities") { DoctorReport.table(capabilities) }
        if let configuration {
            await add("configuration") {
                ConfigurationField.all.map { "\($0.path): \($0.text(in: configuration))" }.joined(separator: "\n")
            }
            await add("addresses") { Machine.addresses().joined(separator: "\n") }
            await add("certificate") {
                let certificate = try IdentityBundle.load(configuration.identity.bundle).certificate.summary
                return "\(certificate.identity), issued \(certificate.issuedAt), expires \(certificate.notAfter)"
            }
            await add("state directory") { try Self.listing(of: configuration.folders.state) }
            await add("agent") { try await Self.status(configuration) }
        } else {
            // The configuration errors are omitted, because they quote values that may be secret.
            await add("configuration") { "cannot be used; `godwitd config check FILE` says why" }
        }
        await add("log") { try await log() }
        let proxyLogin = configuration?.cluster.proxyCredentials.flatMap { try? FileSystem.readLine($0) }
        if let proxyLogin, !proxyLogin.isEmpty { text.replace(proxyLogin, with: Self.mask) }
        return escapingControls(Self.redacted(text))
    }

    private static func listing(of folder: String) throws -> String {
        let space = try FileSystem.space(at: folder)
        let names =
            try FileSystem.list(folder) + ((try? FileSystem.list("\(folder)/state")) ?? []).map { "state/\($0)" }
        let lines = names.sorted().prefix(200).compactMap { name in
            FileSystem.status("\(folder)/\(name)").map {
                "\(name): mode \(String($0.mode, radix: 8)), \($0.size), modified \($0.modified)"
            }
        }
        return (["\(space.available) of \(space.total) free"] + lines).joined(separator: "\n")
    }

    /// Fetches the status from this node's agent, authenticating with the node's certificate, which has the read role.
    private static func status(_ configuration: AgentConfiguration) async throws -> String {
        let client = try await RPCClient.connect(
            host: (try? PeerAddress(configuration.listen.address))?.host ?? "127.0.0.1",
            port: configuration.listen.port,
            tls: TLSContext(.client, IdentityBundle.load(configuration.identity.bundle)),
            configuration: RPCClientConfiguration(software: "godwitd \(productVersion)"),
            group: MultiThreadedEventLoopGroup.singleton
        )
        func ask<Reply: Message>(_ method: WireMethod, _ reply: Reply.Type) async -> String {
            do {
                let answer: Reply = try await client.call(method, Google_Protobuf_Empty(), timeout: timeout)
                return "--- \(method)\n\(answer.textFormatString())"
            } catch { return "--- \(method)\nnot available: \(error)\n" }
        }
        let text =
            await ask(.status, WireStatusReply.self) + ask(.clusterMembers, WireClusterMembersReply.self)
            + ask(.clusterVoters, WireClusterVotersReply.self) + ask(.siteList, WireSiteListReply.self)
        await client.close()
        return text
    }

    private func log() async throws -> String {
        let command =
            logPath.map { ProgramCommand("tail", ["-n", Self.logLineCount, "--", $0]) }
            ?? ProgramCommand("journalctl", ["--unit=godwitd", "--no-pager", "--output=cat", "-n", Self.logLineCount])
        let result = try await ProcessRunner.run(command, timeout: Self.timeout, outputLimit: 4 << 20)
        guard result.isSuccess else { throw AgentProgram.Failure(result.errorMessage) }
        return result.outputText
    }

    // MARK: Redaction

    private static let mask = "[redacted]"

    /// Masks possible secrets in a text.
    ///
    /// These are all parts of a URL but its scheme and host, the values of names such as `token`, and words of 40 or
    /// more characters, which could be keys.
    static func redacted(_ text: String) -> String {
        var result = ""
        var masksNext = false
        var rest = text[...]
        while !rest.isEmpty {
            let word = rest.prefix { !isSeparator($0) }
            let gap = rest[word.endIndex...].prefix(while: isSeparator)
            rest = rest[gap.endIndex...]
            result += masksNext ? mask : redacted(word: word)
            result += gap
            let name = word.lowercased()
            masksNext = name == "bearer" || word == "Basic" || name.last == "=" && isSecretName(name.dropLast())
        }
        return result
    }

    private static func isSeparator(_ character: Character) -> Bool { character.isWhitespace || character == "\"" }

    private static func isSecretName(_ name: Substring) -> Bool {
        ["password", "passphrase", "secret", "token", "key"].contains(where: name.lowercased().hasSuffix)
    }

    private static func redacted(word: Substring) -> String {
        if let url = URLParts(String(word)) {
            let host = url.authority.split(separator: "@").last ?? ""
            return "\(url.scheme)://\(host)" + (url.afterAuthority.isEmpty ? "" : "/" + mask)
        }
        for equals in word.indices.dropLast() where word[equals] == "=" && isSecretName(word[..<equals].suffix(16)) {
            return word[...equals] + mask
        }
        let runs = word.split { !($0.isLetter || $0.isNumber || "+-_".contains($0)) }
        return runs.contains { $0.count >= 40 } ? mask : String(word)
    }
}

extension AgentProgram {
    /// Writes the file of `godwitd doctor --bundle`; without a path the default configuration file is read.
    package static func writeBundle(to path: String, configurationPath: String?, logPath: String?) async throws {
        guard !FileSystem.exists(path) else { throw Failure("\(path) exists; name another file") }
        let file = configurationPath ?? AgentProgram.defaultConfigurationPath
        let configuration =
            (try? readIdentity(configurationPath: file, settings: []).0)
            ?? (try? readConfiguration(path: file, role: .worker))
        let capabilities = await capabilities(configuration ?? AgentConfiguration(role: .worker))
        let bundle = SupportBundle(configuration: configuration, capabilities: capabilities, logPath: logPath)
        try FileSystem.writeAtomically(await bundle.text(), to: path, mode: 0o600)
        write("Wrote \(path). It names nodes, addresses, users and jobs: read it before you share it.\n")
    }
}
