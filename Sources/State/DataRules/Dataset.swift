package import ClusterModel

/// A named series of immutable versions, with its owner and grants.
///
/// File names can identify patients, so the state has neither them nor the manifests.
package struct Dataset: Sendable, Codable, Equatable {
    /// The bounds of ``replicas``.
    package static let replicaRange = 1...9
    /// The replicas of a data set whose creator names no number.
    package static let defaultReplicas = 2
    /// The most grants of one data set.
    package static let grantLimit = 256

    package let name: DatasetID
    package internal(set) var owner: UserID
    package let created: Timestamp
    /// The sites that its bytes must not leave, sorted; nil is no restriction.
    package let sites: [SiteID]?
    /// How many nodes keep each stored version.
    package let replicas: Int
    /// At most one for each grantee.
    package internal(set) var grants: [DatasetGrant] = []
    /// Sorted by rising number, including withdrawn and removed ones.
    package internal(set) var versions: [DatasetVersion] = []
    /// The greatest number that a version has had.
    package internal(set) var lastNumber = 0
    /// Nil until single files are withdrawn.
    package internal(set) var withdrawnFiles: WithdrawnFiles?
    /// A removed data set keeps its record, so that lineage and withdrawals pass through it.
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
    package var newestUsable: DatasetVersion? { versions.last(where: \.isUsable) }

    /// The version with a number.
    package func version(_ number: Int) -> DatasetVersion? { index(of: number).map { versions[$0] } }

    func index(of number: Int) -> Int? {
        let index = versions.firstSortedIndex { $0.id.number >= number }
        return index < versions.count && versions[index].id.number == number ? index : nil
    }
}

/// What a grant allows; writing includes reading.
package enum DatasetAccess: String, Sendable, Codable {
    case read, write
}

/// The permission of a user, or of all members of an account, to use a data set.
package struct DatasetGrant: Sendable, Codable, Equatable {
    /// Who has a grant.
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
