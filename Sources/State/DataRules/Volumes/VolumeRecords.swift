package import JobModel

/// A host folder that administrators provide for users' volumes.
package struct VolumeStorage: Sendable, Codable, Equatable {
    /// The storage's name: 1 to 63 characters of `[a-z0-9-]`.
    package var name: String
    /// The folder's absolute path, which is the same on all of its nodes.
    package var path: String
    /// The nodes that have the folder: either one site, optionally narrowed by labels, or one node.
    package var nodes = JobSpecification.Constraints()
    /// The limit on the sum of one user's quotas; with zero, only administrators create volumes.
    package var userLimit = ByteCount.zero
    /// The quota of new home volumes; zero if they are not created on this storage.
    package var homeQuota = ByteCount.zero
    /// True if this is a node's state folder, which holds the volumes that no other storage can.
    @OmitEmpty package var isAutomatic = false

    package init(name: String, path: String) {
        self.name = name
        self.path = path
    }

    /// The folder below ``path`` that holds the volumes, which only the agent may enter.
    package var root: String { absolute("godwit-volumes", from: path) }
}

/// Identifies a volume; each user has their own names.
package struct VolumeID: Sendable, Codable, Hashable, CustomStringConvertible {
    package var owner: UserID
    /// The volume's name: 1 to 63 characters of `[a-z0-9-]`.
    package var name: String

    package init(_ name: String, of owner: UserID) {
        self.name = name
        self.owner = owner
    }

    package var description: String { "\(owner)/\(name)" }
}

/// A named, writable folder of one user.
package struct Volume: Sendable, Codable, Equatable {
    /// A volume's state, which determines how jobs may use it.
    package enum State: String, Sendable {
        case ready
        /// Over its quota: jobs may still delete files, but are frozen if the volume grows further.
        case full
        /// Read-only, because the volume is far over its quota.
        ///
        /// Otherwise successive jobs could each add data before being frozen, and the volume would grow without limit.
        case locked
        /// Removed, but with all its files, so that it can be restored.
        case trashed
        case removing
    }

    /// A node's report of a volume's disk usage.
    package struct Measurement: Sendable, Codable, Equatable {
        package var used: ByteCount
        package var node: NodeID
        package var time: Timestamp
        /// True if that node no longer has the volume's folder.
        @OmitEmpty package var isMissing = false

        package init(used: ByteCount, node: NodeID, time: Timestamp) {
            self.used = used
            self.node = node
            self.time = time
        }
    }

    package internal(set) var id: VolumeID
    /// A number that is never reused, so that a node with a stale state cannot delete a new volume of the same name.
    package let number: Int
    /// The name of its storage.
    package var storage: String
    package var quota: ByteCount
    package let created: Timestamp
    /// The latest usage report; nil until a node has created the volume's folder.
    package var measurement: Measurement?
    /// The sites that the content must not leave; nil if it is unrestricted.
    ///
    /// It is set once a job with restricted data can write the volume.
    package internal(set) var sites: [SiteID]?
    /// When it was removed; the record stays until its files are deleted.
    var removed: Timestamp?
    /// True while it is in the trash.
    @OmitEmpty var isInTrash = false
    /// True while it is in the trash and collects the files that `volume put` overwrites.
    @OmitEmpty package internal(set) var collectsFiles = false
    /// The volume's ID before it was first transferred or removed; its folder is still named after this ID.
    package internal(set) var firstID: VolumeID?

    /// The space in use at the last measurement.
    package var used: ByteCount { measurement?.used ?? .zero }

    /// Whether it is in the trash, or its files are being deleted.
    package var isRemoved: Bool { removed != nil }

    /// The name that its user gave it.
    ///
    /// The trash appends the number to the name in its ID, which frees the name and gives one that no volume can have.
    package var givenName: String { String(id.name.prefix { $0 != "." }) }

    /// The state that follows from the volume's usage and quota.
    package var state: State {
        if removed != nil { return isInTrash ? .trashed : .removing }
        if used <= quota { return .ready }
        return used - quota > max(quota, .gibibytes(1)) ? .locked : .full
    }

    /// The absolute path of the volume's folder on the nodes.
    package func folder(on storage: VolumeStorage) -> String { "\(storage.root)/\(folderName)" }

    /// Its folder below the root of its storage.
    package var folderName: VolumeFolderName { VolumeFolderName(firstID ?? id, number: number) }
}

/// The path `USER/NAME.NUMBER` of a volume's folder below the root of a storage.
package struct VolumeFolderName: Sendable, Hashable, CustomStringConvertible {
    package let id: VolumeID
    /// Tells apart volumes that have had the same name.
    package let number: Int

    package init(_ id: VolumeID, number: Int) {
        self.id = id
        self.number = number
    }

    /// Parses `USER/NAME.NUMBER`, and returns nil for any other text.
    package init?(text: String) {
        let parts = text.split { $0 == "/" || $0 == "." }.map(String.init)
        guard parts.count == 3, parts.allSatisfy(isDNSLabel), let number = Int32(parts[2]), number > 0 else {
            return nil
        }
        self.init(VolumeID(parts[1], of: UserID(rawValue: parts[0])), number: Int(number))
        guard description == text else { return nil }
    }

    package var description: String { "\(id).\(number)" }
}
