import ClusterModel
import LinuxSystem
import TLS

/// What the administrator's computer keeps about a cluster's machines in clouds: the keys with which it logs in.
///
/// Resources are found without it. Its ID tells this cluster from another one of the same name in the same cloud.
struct CloudRecords: Sendable {
    let folder: String

    init(folder: String) { self.folder = folder }

    init(of cluster: ClusterID, environment: [String: String]) throws(SetupFailure) {
        func value(_ name: String) -> String? { environment[name].flatMap { $0.hasPrefix("/") ? $0 : nil } }
        guard let base = value("XDG_CONFIG_HOME") ?? value("HOME").map({ $0 + "/.config" }) else {
            throw SetupFailure("there is no place for the ssh key of the cloud's machines; set HOME")
        }
        folder = "\(base)/godwit/clusters/\(cluster)"
    }

    /// The file of the private key with which root logs in to every machine.
    var key: String { folder + "/key" }
    var idFile: String { folder + "/id" }

    /// Eight hexadecimal digits; nil until something has been made.
    var id: String? { lines(idFile).first.flatMap { $0.count == 8 && $0.allSatisfy(\.isHexDigit) ? $0 : nil } }

    func makeID() throws -> String {
        if !FileSystem.exists(idFile) {
            let draft = try draftPath()
            defer { discard(draft) }
            try FileSystem.writeAtomically(hexDigits(try SecureRandom.bytes(4)) + "\n", to: draft, mode: 0o600)
            // A link fails if another site's step was first.
            _ = FileSystem.hardLink(idFile, to: draft)
        }
        guard let id else {
            throw SetupFailure("\(idFile) must hold the cluster's ID of 8 hexadecimal digits; restore it")
        }
        return id
    }

    /// Generates a private key unless the file exists, and returns the public key as `TYPE BASE64`.
    func makeKey(_ path: String) async throws -> String {
        if !FileSystem.exists(path) {
            let draft = try draftPath()
            defer { discard(draft, draft + ".pub") }
            _ = try await Self.keygen(["-q", "-t", "ed25519", "-N", "", "-C", "godwit", "-f", draft])
            _ = FileSystem.hardLink(path, to: draft)
        }
        return try await Self.keygen(["-y", "-f", path]).split(separator: " ").prefix(2).joined(separator: " ")
    }

    // MARK: Networks

    /// A file that exists from the creation of a site's network until the site is destroyed.
    func networkMarker(of site: SiteID) -> String { "\(folder)/\(site).network" }

    // MARK: Machines

    /// The token of a machine that was requested and may not be listed yet.
    func pendingToken(of name: String) -> String? { lines("\(folder)/\(name).pending").first }

    /// Draws a token, and stores it before the machine is requested.
    func makeToken(for name: String) throws -> String {
        let token = hexDigits(try SecureRandom.bytes(8))
        try FileSystem.createFolder(folder, mode: 0o700)
        try FileSystem.writeAtomically(token + "\n", to: "\(folder)/\(name).pending", mode: 0o600)
        return token
    }

    func forgetPendingToken(of name: String) { discard("\(folder)/\(name).pending") }

    /// The file of the private host key in a machine's user data, which exists until the first login has ended.
    func firstHostKey(of token: String) -> String { "\(folder)/\(token).first-key" }

    /// The public keys that a machine has generated itself.
    func hostKeys(of token: String) -> [String] { lines("\(folder)/\(token).host-keys") }

    func store(hostKeys: [String], of token: String) throws {
        let text = hostKeys.map { $0 + "\n" }.joined()
        try FileSystem.writeAtomically(text, to: "\(folder)/\(token).host-keys", mode: 0o600)
    }

    func forget(_ name: String, token: String) {
        if pendingToken(of: name) == token { forgetPendingToken(of: name) }
        // The token comes from the cloud.
        guard token.allSatisfy(\.isHexDigit) else { return }
        discard(firstHostKey(of: token), "\(folder)/\(token).host-keys")
    }

    private func lines(_ path: String) -> [String] {
        ((try? FileSystem.readText(path)) ?? "").split(separator: "\n").map(String.init)
    }

    private func draftPath() throws -> String {
        try FileSystem.createFolder(folder, mode: 0o700)
        return "\(folder)/.draft-\(hexDigits(try SecureRandom.bytes(8)))"
    }

    private func discard(_ paths: String...) {
        for path in paths { bestEffort("remove a record of a cloud") { try FileSystem.removeAll(path) } }
    }

    private static func keygen(_ arguments: [String]) async throws -> String {
        guard let program = ProcessRunner.find("ssh-keygen") else {
            throw SetupFailure("there is no ssh-keygen; install the package openssh-client")
        }
        let result = try await ProcessRunner.run(ProgramCommand(program, arguments), timeout: .seconds(30))
        guard result.isSuccess else { throw SetupFailure("ssh-keygen has failed: \(result.errorMessage)") }
        return result.outputText
    }
}
