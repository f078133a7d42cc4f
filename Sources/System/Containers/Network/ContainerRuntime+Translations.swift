internal import Checkpointing
internal import JobModel
internal import LinuxSystem
internal import Tunnels

// Carries a container's TCP connections to stable addresses through a checkpoint. Only the connection table of the
// container's node knows which instance each of them leads to.
extension ContainerRuntime {
    /// The name of the list, beside CRIU's images and in the folder of the dumped container.
    private static let translationsName = "godwit-translations"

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
        let saved = Self.translations(in: images).filter { $0.original.source == network?.address.address }
        guard !saved.isEmpty else { return }
        await bestEffort("restore the connections to services", of: id) {
            try await withConnectionTable { (table) throws(SystemError) in
                for connection in saved { try table.restore(connection) }
            }
        }
    }

    /// Removes the translations of a container that has left, whose packets may still pass this node.
    func forgetTranslations(of id: ContainerID) async {
        guard let folder = try? folder(of: id), case let saved = Self.translations(in: folder.path), !saved.isEmpty
        else { return }
        await bestEffort("forget the connections to services", of: id) {
            try await withConnectionTable { (table) throws(SystemError) in
                for connection in saved { try table.remove(connection.original, .tcp) }
            }
        }
    }

    private static func translations(in folder: String) -> [TranslatedConnection] {
        TranslatedConnection.list((try? FileSystem.read("\(folder)/\(translationsName)", limit: 16 << 20)) ?? [])
    }

    private func withConnectionTable<Value: Sendable>(
        _ body: @escaping @Sendable (ConnectionTable) throws(SystemError) -> Value
    ) async throws -> Value {
        try await NetworkNamespace.run(in: configuration.routedBridge.namespace) { () throws(SystemError) in
            try body(ConnectionTable())
        }
    }
}
