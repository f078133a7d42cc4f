package import JobModel
import StateCore

/// Changes volumes and their storage.
package enum VolumeCommand: SubsystemCommand {
    case setVolumeStorage(storage: VolumeStorage, by: UserID, time: Timestamp)
    /// Removes a storage.
    ///
    /// `forgetsVolumes` also drops the records of its volumes, but leaves their files.
    case removeVolumeStorage(name: String, forgetsVolumes: Bool, by: UserID, time: Timestamp)
    /// Creates a volume.
    ///
    /// If `storage` is nil, exactly one storage must be available to the caller.
    case createVolume(change: VolumeChange, storage: String?)
    case resizeVolume(change: VolumeChange)
    case removeVolume(id: VolumeID, by: UserID, time: Timestamp)
    /// Lifts a volume's site restriction.
    case releaseVolume(id: VolumeID, by: UserID, time: Timestamp)
    /// Sent before a job starts, to create its owner's home volume and pass its site restriction on to its writable
    /// volumes.
    case useVolumes(job: JobID, time: Timestamp)
    /// A node reports that it has created a volume's folder or measured its disk usage.
    case volumeMeasured(id: VolumeID, number: Int, measurement: Volume.Measurement)
    /// A node has deleted the files of a removed volume.
    case volumeDeleted(id: VolumeID, number: Int, node: NodeID)
    /// Updates a storage whose files have moved to another path or other nodes.
    ///
    /// Requires state format 11.
    case repointVolumeStorage(storage: VolumeStorage, by: UserID, time: Timestamp)
    /// Creates a record for a folder that a node has found on a storage.
    ///
    /// Requires state format 11.
    case adoptVolume(id: VolumeID, number: Int, storage: String, measurement: Volume.Measurement, by: UserID)
    /// Creates a user's home volume before its first access from outside a job.
    ///
    /// Requires state format 11, like the next two.
    case createHomeVolume(user: UserID, time: Timestamp)
    /// Checks and audits an access to the files of a volume.
    case accessVolume(access: VolumeAccess, time: Timestamp)
    /// Adds the files that a node has copied from a volume as a version of a dataset.
    case saveVolume(access: VolumeAccess, content: DatasetContent, time: Timestamp)
    /// A node freezes a job because the volume of this name is over its quota; nil thaws the job.
    ///
    /// Requires state format 12, like the next one.
    case volumeFilled(job: JobID, incarnation: Incarnation, name: String?, time: Timestamp)
    /// A node has found folders of `VOLUME` without a mount in the image of a service's instance.
    case addImageVolumes(report: ImageVolumeReport)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setVolumeStorage, removeVolumeStorage, createVolume, resizeVolume, removeVolume, releaseVolume
        case useVolumes, volumeMeasured, volumeDeleted, repointVolumeStorage, adoptVolume
        case createHomeVolume, accessVolume, saveVolume, volumeFilled, addImageVolumes
    }

    package var requiredVersion: Int {
        switch self {
        case .repointVolumeStorage, .adoptVolume, .createHomeVolume, .accessVolume, .saveVolume: 11
        case .volumeFilled, .addImageVolumes: 12
        default: 10
        }
    }

    package var time: Timestamp? {
        switch self {
        case .setVolumeStorage(_, _, let time), .removeVolumeStorage(_, _, _, let time): time
        case .removeVolume(_, _, let time), .releaseVolume(_, _, let time), .useVolumes(_, let time): time
        case .createVolume(let change, _), .resizeVolume(let change): change.time
        case .repointVolumeStorage(_, _, let time): time
        case .createHomeVolume(_, let time), .accessVolume(_, let time), .saveVolume(_, _, let time): time
        case .adoptVolume(_, _, _, let measurement, _): measurement.time
        case .volumeFilled(_, _, _, let time): time
        case .addImageVolumes(let report): report.time
        case .volumeMeasured, .volumeDeleted: nil
        }
    }
}

/// The folders that need a volume before an instance can start.
package struct ImageVolumeReport: Sendable, Codable, Equatable {
    package var job: JobID
    package var incarnation: Incarnation
    /// Absolute paths in the container, of which none contains another.
    package var folders: [String]
    /// The node's state folder, for volumes that no other storage can hold.
    package var localPath: String
    /// The limit on the sum of one user's quotas in that folder.
    package var localLimit: ByteCount
    package var time: Timestamp

    package init(
        job: JobID,
        incarnation: Incarnation,
        folders: [String],
        localPath: String,
        localLimit: ByteCount,
        time: Timestamp
    ) {
        self.job = job
        self.incarnation = incarnation
        self.folders = folders
        self.localPath = localPath
        self.localLimit = localLimit
        self.time = time
    }
}

/// A request for a volume with a quota.
package struct VolumeChange: Sendable, Codable, Equatable {
    package var id: VolumeID
    package var quota: ByteCount
    package var by: UserID
    /// Whether the caller may exceed the storage's limit per user.
    package var isAdministrator: Bool
    package var time: Timestamp

    package init(_ id: VolumeID, quota: ByteCount, by: UserID, isAdministrator: Bool, time: Timestamp) {
        self.id = id
        self.quota = quota
        self.by = by
        self.isAdministrator = isAdministrator
        self.time = time
    }
}
