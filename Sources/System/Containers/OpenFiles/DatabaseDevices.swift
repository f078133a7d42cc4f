internal import FoundationEssentials
internal import JobModel
internal import LinuxSystem

/// The device numbers of open SQLite databases at a dump, which a restore cannot preserve.
///
/// SQLite recognizes connections to the same database by device and inode number. If the device number changes, it
/// wrongly assumes that a new connection uses a different file than the existing connections.
enum DatabaseDevices {
    /// The name of the JSON file, which is stored with CRIU's images and copied to the restored container's folder.
    fileprivate static let name = "godwit-database-devices.json"

    static func write(_ files: [ProcessFile], in images: String) throws {
        var devices: [String: UInt64] = [:]
        for file in files where file.database() == .certain { devices[file.path] = file.status()?.device }
        guard !devices.isEmpty else { return }
        try FileSystem.writePlain(Array(try JSONEncoder().encode(devices)), to: "\(images)/\(name)")
    }

    static func copy(from images: String, to folder: ContainerFolder) throws {
        guard let bytes = try? FileSystem.read("\(images)/\(name)", limit: 16 << 20) else { return }
        try FileSystem.writePlain(bytes, to: "\(folder.path)/\(name)")
    }
}

extension ContainerRuntime {
    /// Records the inode and device numbers of a frozen container's SQLite databases in its dump.
    func recordDatabases(of id: ContainerID, in images: String) async throws {
        let files = try processFiles(of: id)
        try await PreservedInodes.find(among: files, in: folder(of: id)).write(in: images)
        try await tryOnThread { try DatabaseDevices.write(files, in: images) }
    }

    /// Returns the open databases whose device number changed in the restore, on the first call only.
    ///
    /// Each path maps to whether the database is in WAL mode.
    package func takeMovedDatabases(of id: ContainerID) async -> [String: Bool] {
        guard let path = try? "\(folder(of: id).path)/\(DatabaseDevices.name)",
            let bytes = try? FileSystem.read(path, limit: 16 << 20),
            let devices = try? JSONDecoder().decode([String: UInt64].self, from: Data(bytes)),
            let files = try? processFiles(of: id)
        else { return [:] }
        bestEffort("remove the list of databases", of: id) { try FileSystem.removeAll(path) }
        return await onThread {
            let paths = Set(files.map(\.path))
            var moved: [String: Bool] = [:]
            for file in files {
                guard let oldDevice = devices[file.path], let newDevice = file.status()?.device, newDevice != oldDevice
                else { continue }
                moved[file.path] = paths.contains(file.path + "-wal")
            }
            return moved
        }
    }
}
