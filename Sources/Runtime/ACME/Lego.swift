package import ClusterModel
import LinuxSystem
package import TLS

/// Gets certificates from an ACME server.
package protocol CertificateOrdering: Sendable {
    /// Whether the program that orders is installed.
    var isInstalled: Bool { get }

    /// Orders one certificate, with a new key, for all of these host names.
    func order(for hosts: [String], as account: ACMEAccountKey) async throws -> HostCertificate
}

/// Orders certificates with the program lego.
package struct Lego: CertificateOrdering {
    /// What to tell an administrator if lego is missing.
    package static let remedy = "apt-get install lego"

    private let settings: ACMESettings
    private let folder: String
    private let challengeAddress: String?

    /// Creates a client that replaces and then removes `folder` for each order, so orders must not overlap.
    ///
    /// With `challengeAddress`, a `HOST:PORT`, lego answers HTTP challenges there. Without it, another server must.
    package init(_ settings: ACMESettings, folder: String, challengeAddress: String? = nil) {
        self.settings = settings
        self.folder = folder
        self.challengeAddress = challengeAddress
    }

    /// Whether lego is installed, for `godwitd doctor`.
    package static var prerequisiteReport: PrerequisiteReport {
        let cost = "While this node leads, no ACME certificate is ordered or renewed."
        return program.map { .present("lego", $0) }
            ?? .absent("lego", "not installed", cost: cost, remedy: "Install it: \(remedy)")
    }

    private static var program: String? { ProcessRunner.find("lego", in: ProcessRunner.toolSearchPath) }

    package var isInstalled: Bool { Self.program != nil }

    package func order(for hosts: [String], as account: ACMEAccountKey) async throws -> HostCertificate {
        guard let program = Self.program else { throw OrderFailure("lego is not installed: \(Self.remedy)") }
        guard let server = settings.server, let url = URLParts(http: server), let email = settings.email else {
            throw OrderFailure("no ACME server and mail address are set")
        }
        defer { bestEffort("remove lego's files") { try FileSystem.removeAll(folder) } }
        try prepareFolder(for: account, email: email, at: url)
        let common = ["--server=\(server)", "--email=\(email)", "--accept-tos", "--path=\(folder)"]
        var arguments = common + ["--filename=issued", "--pem"] + hosts.map { "--domains=\($0)" } + challengeOptions
        // lego asks for this flag if the server requires a binding, even for an account that has one.
        if settings.accountKeyFile != nil { arguments.append("--eab") }
        let environment = ProcessRunner.environment
        // DNS records take minutes to reach all name servers.
        let timeout: Duration = .seconds(settings.dnsProvider == nil ? 110 : 900)
        let result = try await ProcessRunner.run(
            ProgramCommand(program, arguments + settings.options + ["run"], environment: environment),
            timeout: timeout
        )
        guard !result.hasTimedOut else { throw OrderFailure("lego did not end within \(timeout.documentText)") }
        guard result.isSuccess else {
            throw OrderFailure(log: result.errorMessage, hiding: OrderFailure.credentials(in: environment))
        }
        return try HostCertificate(pem: FileSystem.read(folder + "/certificates/issued.pem"))
    }

    private var challengeOptions: [String] {
        if let provider = settings.dnsProvider { return ["--dns=\(provider)"] }
        // lego needs a place for its answers, even if nothing serves it.
        return ["--http", challengeAddress.map { "--http.port=\($0)" } ?? "--http.webroot=\(folder)"]
    }

    /// Writes the account's files where lego looks for them.
    ///
    /// Without `account.json` lego registers the key, which finds the account if it exists. With that file it only
    /// looks for the account.
    private func prepareFolder(for account: ACMEAccountKey, email: String, at server: URLParts) throws {
        try FileSystem.removeAll(folder)
        try FileSystem.createFolder(folder, mode: 0o700)
        let accountFolder = "\(folder)/accounts/\(String(server.authority.map { $0 == ":" ? "_" : $0 }))/\(email)"
        try FileSystem.createFolder(accountFolder + "/keys", mode: 0o700)
        try FileSystem.replace("\(accountFolder)/keys/\(email).key", with: account.pem)
        guard settings.accountKeyFile != nil else { return }
        try FileSystem.replace(accountFolder + "/account.json", with: #"{"email": "\#(email)"}"#)
    }
}

extension ACMEAccountKey {
    /// Reads a key from a file.
    package static func read(_ path: String) throws -> ACMEAccountKey {
        do { return try ACMEAccountKey(pem: FileSystem.read(path)) } catch let error as TLSError {
            throw OrderFailure("\(path): \(error.message)")
        }
    }
}
