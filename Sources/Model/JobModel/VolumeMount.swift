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
    ///
    /// Stored since state format 11.
    package var isShared: Bool?
    /// True if the service's instance must be the only writer.
    ///
    /// Set at admission, and stored since state format 11.
    package var isExclusive: Bool?
    /// True if an empty volume first gets the files that the image has at `target`.
    ///
    /// Stored since state format 11.
    package var isFilledFromImage: Bool?
    /// The nodes that can reach the volume's storage.
    ///
    /// Admission copies them here, so that placement need not look up the volume.
    package var nodes: JobSpecification.Constraints?

    package init(name: String, target: String, isReadOnly: Bool = false) {
        self.name = name
        self.target = target
        self.isReadOnly = isReadOnly
    }
}

extension JobSpecification {
    /// The volumes that the job mounts.
    package var volumes: [VolumeMount] {
        get { givenContainer?.volumes ?? [] }
        set { container.volumes = newValue.isEmpty ? nil : newValue }
    }

    /// Whether the job must be the only writer of one of its volumes.
    package var hasExclusiveVolume: Bool { volumes.contains { $0.isExclusive == true } }

    /// Whether the job can write files that outlive its container.
    package var hasWritableStorage: Bool {
        volumes.contains { !$0.isReadOnly } || mounts.contains { !$0.isReadOnly }
    }

    /// A service's writable volumes that are not marked as shared.
    package var unsharedVolumes: [VolumeMount] {
        type.isReplicated ? volumes.filter { !$0.isReadOnly && $0.isShared != true } : []
    }
}

extension ServiceSettings.Instances {
    /// Whether the service may have more than one instance.
    package var allowsSeveral: Bool { if case .range(_, let maximum) = self { maximum > 1 } else { true } }
}
