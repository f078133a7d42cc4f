package import AccessRules
internal import FoundationEssentials
package import JobModel
internal import LinuxSystem

/// The top-level names in a job's mounts, from which a migration's destination detects that a folder is not shared.
///
/// Device and inode numbers cannot be used for this, because they may differ between the clients of one file server.
struct MountListings: Codable {
    /// The name of the JSON file that is stored with CRIU's images.
    static let name = "godwit-mount-listings.json"
    private static let limit = 500

    /// The names in each readable mount source.
    ///
    /// They are hashed, because the dump may be sent to an untrusted node that a user owns.
    private var names: [String: Set<UInt64>] = [:]

    init(_ mounts: [JobSpecification.Mount]) {
        for mount in mounts {
            names[mount.source] = try? Set(FileSystem.list(mount.source, limit: Self.limit).map(stableHash))
        }
    }

    /// Finds a mount source that has lost more than half of its names.
    ///
    /// Smaller losses are tolerated, because other programs may have deleted a few files.
    func replacedSource(since earlier: MountListings) -> String? {
        names.first { source, current in
            guard let before = earlier.names[source], current.count < Self.limit else { return false }
            return 2 * before.intersection(current).count < before.count
        }?.key
    }
}

extension ContainerRuntime {
    /// Adds the listings of a frozen container's mounts to its dump.
    package func listMounts(_ mounts: [JobSpecification.Mount], of id: ContainerID, images: String) async throws {
        guard !mounts.isEmpty else { return }
        try await tryOnThread { [self] in
            let user = try existingFolder(of: id).readSpecification().process.user
            let listings = try user.withCredentials { MountListings(mounts) }
            try FileSystem.writePlain(Array(JSONEncoder().encode(listings)), to: "\(images)/\(MountListings.name)")
        }
    }

    /// Throws if a mount source is a different folder than on the source node; blocks the calling thread.
    package func requireSameMounts(_ mounts: [JobSpecification.Mount], as unixUser: UnixUser?, images: String) throws {
        guard let bytes = try? FileSystem.read("\(images)/\(MountListings.name)", limit: 8 << 20) else { return }
        let earlier = try JSONDecoder().decode(MountListings.self, from: Data(bytes))
        let current = try unixUser?.withCredentials { MountListings(mounts) } ?? MountListings(mounts)
        guard let source = current.replacedSource(since: earlier) else { return }
        throw ContainerError(
            .restoreObstructed,
            "A mounted folder has other files on this node: \(source).",
            remedy: "Migrate the job only between nodes that share that folder."
        )
    }
}
