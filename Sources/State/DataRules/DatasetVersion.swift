package import JobModel

/// A summary of a version's files.
package struct DatasetContent: Sendable, Codable, Equatable {
    /// The location of the files.
    package enum Origin: Sendable, Codable, Equatable {
        /// On the cluster nodes that are listed in the version's `holders`.
        case stored
        /// Under a prefix in S3.
        ///
        /// `login` names the creator's secret with the credentials.
        case storage(place: S3Location, login: String)
        /// On a shared file system.
        case folder(path: String)
    }

    /// The SHA-256 of the manifest, in lower-case hexadecimal digits.
    package var manifest: String
    package var size: ByteCount
    /// The number of files.
    package var fileCount: Int
    package var origin: Origin
    /// True if the creator was not an administrator.
    ///
    /// If true, the access rules for the creator's jobs also apply to reading the files from their origin.
    @OmitEmpty package var isConfined = false

    package init(manifest: String, size: ByteCount, fileCount: Int, origin: Origin = .stored) {
        self.manifest = manifest
        self.size = size
        self.fileCount = fileCount
        self.origin = origin
    }
}

/// One version of a dataset; its content never changes.
package struct DatasetVersion: Sendable, Codable, Equatable {
    /// Why a version must not be used.
    package struct Withdrawal: Sendable, Codable, Equatable {
        /// The version that was withdrawn: this one, or one that it is derived from.
        package var source: DatasetVersionID
        package var by: UserID
        package var time: Timestamp
        /// True if the files of a derived version are deleted too.
        @OmitEmpty package var deletesDerived = false
    }

    package let id: DatasetVersionID
    package let content: DatasetContent
    package let creator: UserID
    package let created: Timestamp
    /// The job that wrote this version, or that wrote the earlier version on which this one is based.
    package internal(set) var job: JobID?
    /// The versions that it is directly derived from, sorted.
    package internal(set) var inputs: [DatasetVersionID] = []
    /// The site restrictions of its dataset and of its inputs, unless they were released.
    package internal(set) var restrictions: [SiteRestriction] = []
    /// The nodes that keep this version's manifest, sorted.
    ///
    /// They also keep its files if the origin is `stored`.
    ///
    /// Caches are not listed.
    package internal(set) var holders: [NodeID] = []
    /// The nodes that are to become holders, sorted.
    package internal(set) var wantedHolders: [NodeID] = []
    /// The sites that should each have a holder, sorted; nil if there are none.
    package internal(set) var copySites: [SiteID]?
    /// The users who have read it, sorted; they are told of a withdrawal.
    package internal(set) var readers: [UserID] = []
    /// When a personal version was last used, if that was more than an hour after its creation.
    package internal(set) var used: Timestamp?
    package internal(set) var withdrawal: Withdrawal?
    package internal(set) var removed: Timestamp?
    /// True while it is removed but keeps its files, so that it can be restored.
    @OmitEmpty package internal(set) var isInTrash = false
    /// Set if the files are an OCI layout with one image.
    @BoxedOptional package internal(set) var image: ImageFacts?
    /// True if its job had failed or lacked some output, so that it is read only by its number.
    @OmitEmpty package internal(set) var isIncomplete = false

    /// Whether it was withdrawn itself, as opposed to being derived from a withdrawn version.
    package var isWithdrawn: Bool { withdrawal?.source == id }
    /// Whether jobs and users may read it.
    package var isUsable: Bool { withdrawal == nil && removed == nil }
    /// Whether it is usable, or would be after a restore from the trash.
    package var isIntact: Bool { isUsable || isInTrash }
    /// Whether nodes may keep this version's files.
    package var keepsFiles: Bool {
        isInTrash || !isWithdrawn && withdrawal?.deletesDerived != true && removed == nil
    }
    /// The sites that may store this version's files and manifest, sorted; nil if all may.
    package var sites: [SiteID]? { SiteRestriction.intersection(of: restrictions.map(\.sites)) }
}

/// The sites to which a dataset confines its versions and all that is derived from them.
package struct SiteRestriction: Sendable, Codable, Equatable {
    /// The dataset that imposes the restriction, and whose owner may lift it; nil if only administrators may.
    package var source: DatasetID?
    /// The allowed sites, sorted.
    package var sites: [SiteID]

    /// The sites that all lists allow, where nil allows every site.
    package static func intersection(of lists: [[SiteID]?]) -> [SiteID]? {
        let given = lists.compactMap(\.self)
        return given.first?.filter { site in given.allSatisfy { $0.contains(site) } }
    }
}
