/// A volume of the job's owner, and its mount point in the container.
package struct VolumeMount: Sendable, Codable, Equatable {
    /// The name of the volume that each user can get automatically.
    package static let home = "home"

    /// The volume's name: 1 to 63 characters of `[a-z0-9-]`.
    package var name: String
    /// An absolute path in the container.
    package var target: String
    /// Whether the container may only read it.
    package var isReadOnly: Bool
    /// True if the service's file allows several writers at once.
    @OmitEmpty package var isShared = false
    /// True if the service's instance must be the only writer.
    ///
    /// Set at admission.
    @OmitEmpty package var isExclusive = false
    /// True if an empty volume first gets the files that the image has at `target`.
    @OmitEmpty package var isFilledFromImage = false
    /// The nodes that can reach the volume's storage.
    ///
    /// Admission copies them here, so that placement need not look up the volume.
    package var nodes: JobSpecification.Constraints?
    /// The extra container that gets it; nil is the main container.
    package var container: String?
    /// Set if each instance of a service gets a volume of its own.
    package var perInstance: InstanceVolume?
    /// True if the mount stands for a `VOLUME` of the image, and is not in the service's file.
    @OmitEmpty package var isOfImage = false

    package init(name: String, target: String, isReadOnly: Bool = false) {
        self.name = name
        self.target = target
        self.isReadOnly = isReadOnly
    }
}

/// How the volume of an instance is created if it is missing.
package struct InstanceVolume: Sendable, Codable, Equatable {
    /// The quota of a volume whose file names no size.
    package static let defaultSize = ByteCount.gibibytes(1)

    package var size: ByteCount?
    /// The name of the storage; nil is the only one that is open to the owner.
    package var storage: String?

    package init() {}
}

extension JobSpecification {
    /// The mounts of a service that become `volumes` of each instance, under the names of ``volumeName(_:ofOrdinal:)``.
    package var instanceVolumes: [VolumeMount] {
        get { givenContainer?.instanceVolumes ?? [] }
        set { container.instanceVolumes = newValue }
    }

    /// The volume that one of a service's ``instanceVolumes`` stands for in the instance with this ordinal.
    package func volumeName(_ mount: VolumeMount, ofOrdinal ordinal: Int) -> String {
        // The file's author has not left room in the service's name for that of such a volume.
        let isLong = mount.isOfImage && name.count > 38
        let service = isLong ? "\(name.prefix(31))-\(hexDigits(stableHash(name), count: 6))" : name
        return "\(service)-\(mount.name)-\(ordinal)"
    }

    /// Whether a volume belongs to an instance of this service.
    package func hasInstanceVolume(named volume: String) -> Bool {
        guard let ordinal = volume.split(separator: "-").last.flatMap({ Int($0) }) else { return false }
        return instanceVolumes.contains { volumeName($0, ofOrdinal: ordinal) == volume }
    }

    /// The volumes that the job mounts.
    package var volumes: [VolumeMount] {
        get { givenContainer?.volumes ?? [] }
        set { container.volumes = newValue }
    }

    /// Whether the job must be the only writer of one of its volumes.
    package var hasExclusiveVolume: Bool { volumes.contains { $0.isExclusive } }

    /// Whether the job can write files that outlive its container.
    package var hasWritableStorage: Bool {
        (volumes + instanceVolumes).contains { !$0.isReadOnly } || mounts.contains { !$0.isReadOnly }
    }

    /// A service's writable volumes that are not marked as shared.
    package var unsharedVolumes: [VolumeMount] {
        type.isReplicated ? volumes.filter { !$0.isReadOnly && !$0.isShared } : []
    }
}

extension ServiceSettings.Instances {
    /// Whether the service may have more than one instance.
    package var allowsSeveral: Bool { if case .range(_, let maximum) = self { maximum > 1 } else { true } }
}
