package import ClusterModel

/// A named series of immutable versions, with its owner and grants.
///
/// File names can identify patients, so the state stores neither file names nor manifests.
package struct Dataset: Sendable, Codable, Equatable {
    /// The bounds of ``replicas``.
    package static let replicaRange = 1...9
    /// The default number of replicas.
    package static let defaultReplicas = 2
    /// The maximum number of grants per dataset.
    package static let grantLimit = 256

    package let name: DatasetID
    package internal(set) var owner: UserID
    package let created: Timestamp
    /// The sites that the data must not leave, sorted; nil if it is unrestricted.
    package let sites: [SiteID]?
    /// How many nodes keep each stored version.
    package let replicas: Int
    /// The grants, at most one per grantee.
    package internal(set) var grants: [DatasetGrant] = []
    /// The versions in ascending order, including withdrawn and removed ones.
    package internal(set) var versions: [DatasetVersion] = []
    /// The greatest number that a version has had.
    package internal(set) var lastNumber = 0
    /// The fingerprints of files that were individually withdrawn (recalled from use); nil if there are none.
    package internal(set) var withdrawnFiles: WithdrawnFiles?
    /// The time of removal.
    ///
    /// The record is kept, so that lineage queries and withdrawals still reach derived datasets.
    package internal(set) var removed: Timestamp?

    package init(
        name: DatasetID,
        owner: UserID,
        created: Timestamp,
        sites: [SiteID]? = nil,
        replicas: Int = defaultReplicas
    ) {
        self.name = name
        self.owner = owner
        self.created = created
        self.replicas = replicas
        self.sites = sites.flatMap { $0.isEmpty ? nil : Set($0).sorted() }
    }

    /// The version that a reference without a number resolves to.
    package var newestUsable: DatasetVersion? { versions.last { $0.isUsable && !$0.isIncomplete } }

    /// The version with a number.
    package func version(_ number: Int) -> DatasetVersion? { index(of: number).map { versions[$0] } }

    func index(of number: Int) -> Int? {
        let index = versions.firstSortedIndex { $0.id.number >= number }
        return index < versions.count && versions[index].id.number == number ? index : nil
    }
}

/// The access that a grant allows.
///
/// Writing includes reading.
package enum DatasetAccess: String, Sendable, Codable {
    case read, write
}

/// The permission of a user, or of all members of an account, to use a dataset.
package struct DatasetGrant: Sendable, Codable, Equatable {
    /// The user or account that holds a grant.
    package enum Grantee: Sendable, Codable, Equatable, CustomStringConvertible {
        case user(name: UserID)
        case account(name: AccountID)

        package var description: String {
            switch self {
            case .user(let name): "user \(name)"
            case .account(let name): "account \(name)"
            }
        }
    }

    package var grantee: Grantee
    package var access: DatasetAccess
    /// The expiry; nil means until the grant is revoked.
    package var until: Timestamp?

    package init(_ access: DatasetAccess, to grantee: Grantee, until: Timestamp? = nil) {
        self.grantee = grantee
        self.access = access
        self.until = until
    }

    /// Whether the grant has expired.
    package func isExpired(at time: Timestamp) -> Bool { until.map { $0 <= time } ?? false }
}
