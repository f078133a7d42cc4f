internal import Checkpointing
internal import JobModel
internal import LinuxSystem
internal import Tunnels

// Carries a container's TCP connections to stable addresses through a checkpoint. Only the connection table of the
// container's node knows which instance each of them leads to.
extension ContainerRuntime {
    /// The name of the list, beside CRIU's images and in the folder of the dumped container.
    private static let translationsName = "godwit-translations"
    /// The name of the container's own list while its entries are out of this node's table.
    private static let forgottenName = "godwit-translations-forgotten"

    /// Saves the translations of the sockets in a dump.
    func saveTranslations(of id: ContainerID, in images: String) async throws {
        let folder = try folder(of: id)
        guard let network = folder.readRecord()?.network, network.routed != nil else { return }
        let own = network.address.address
        let sockets = Self.tcpSockets(in: images).compactMap { socket -> ConnectionEnds? in
            guard socket.local.address.ipv4 == own, let remote = socket.remote.address.ipv4 else { return nil }
            return ConnectionEnds(from: own, socket.local.port, to: remote, socket.remote.port)
        }
        var found: Set<TranslatedConnection> = []
        if !sockets.isEmpty {
            // A kernel without access to its table loses only these connections, which is no reason to fail the dump.
            found =
                (try? await withConnectionTable { (table) throws(SystemError) in
                    Set(sockets.compactMap(table.translation).filter { $0.original.source == own })
                }) ?? []
        }
        let bytes = found.flatMap(\.bytes)
        try FileSystem.writePlain(bytes, to: "\(folder.path)/\(Self.translationsName)")
        if !bytes.isEmpty { try FileSystem.writePlain(bytes, to: "\(images)/\(Self.translationsName)") }
    }

    /// Enters a dump's translations on this node; if that fails, the program finds those connections reset.
    func restoreTranslations(from images: String, of id: ContainerID, _ network: ContainerNetwork?) async {
        let saved = Self.translations(in: "\(images)/\(Self.translationsName)")
        await restore(saved.filter { $0.original.source == network?.address.address }, of: id)
    }

    private func restore(_ saved: [TranslatedConnection], of id: ContainerID) async {
        guard !saved.isEmpty else { return }
        await bestEffort("restore the connections to services", of: id) {
            try await withConnectionTable { (table) throws(SystemError) in
                for connection in saved { try table.restore(connection) }
            }
        }
    }

    /// Removes a dumped container's translations before it continues elsewhere; ``unlockNetwork(of:)`` undoes that.
    ///
    /// Its translated packets may pass this node. They would clash with the old entries, so the kernel would change
    /// their port, and the instance would answer with a reset.
    package func forgetTranslations(of id: ContainerID) async {
        guard let path = try? folder(of: id).path else { return }
        let saved = Self.translations(in: "\(path)/\(Self.translationsName)")
        guard !saved.isEmpty else { return }
        await bestEffort("forget the connections to services", of: id) {
            // Only once, because a later call could remove the entries of a successor on this node.
            try FileSystem.move("\(path)/\(Self.translationsName)", to: "\(path)/\(Self.forgottenName)", durably: false)
            try await withConnectionTable { (table) throws(SystemError) in
                for connection in saved { try table.remove(connection.original, .tcp) }
            }
        }
    }

    /// Enters the forgotten translations of a container that continues here after all.
    func reclaimTranslations(of id: ContainerID) async {
        guard let path = try? folder(of: id).path, FileSystem.exists("\(path)/\(Self.forgottenName)") else { return }
        await restore(Self.translations(in: "\(path)/\(Self.forgottenName)"), of: id)
        bestEffort("remove a list of connections", of: id) {
            try FileSystem.removeAll("\(path)/\(Self.forgottenName)")
        }
    }

    private static func translations(in file: String) -> [TranslatedConnection] {
        TranslatedConnection.list((try? FileSystem.read(file, limit: 16 << 20)) ?? [])
    }

    private func withConnectionTable<Value: Sendable>(
        _ body: @escaping @Sendable (ConnectionTable) throws(SystemError) -> Value
    ) async throws -> Value {
        try await NetworkNamespace.run(in: configuration.routedBridge.namespace) { () throws(SystemError) in
            try body(ConnectionTable())
        }
    }
}
