package import ClusterModel

extension ClusterFile {
    /// An OpenID Connect provider, and who may log in through it.
    package struct Login: Sendable, Equatable {
        /// A DNS label, which ends the names of the provider's users.
        package var name: String
        /// The options of `godwit access login set`.
        package var arguments: [String] = []
        /// A file on the administrator's computer with the client's secret.
        package var clientSecretFile: String?
        /// A file on the administrator's computer with the CA of the provider's certificate.
        package var caFile: String?
        package var admissions: [Admission] = []
    }

    /// A group, person or domain that may log in.
    package struct Admission: Sendable, Equatable {
        /// The mapping's name in the cluster: the group, or one such as `email:ada@example.org`.
        package var name: String
        /// The options of `godwit access login map`.
        package var arguments: [String] = []
        /// The group, which that command takes as an argument.
        package var group: String?
        /// The account of which those who log in become members.
        package var account: String?
    }

    /// A folder for volumes.
    package struct Storage: Sendable, Equatable {
        /// The nodes that have the folder.
        package enum Place: Sendable, Equatable {
            case node(NodeID)
            /// All nodes of the site mount one file system there.
            case site(SiteID)
            /// One node has it, and exports it over NFS to the other permanent nodes of its site.
            case exported(by: NodeID, to: SiteID)
        }

        /// A DNS label.
        package var name: String
        /// An absolute path on the nodes, of letters, digits and `._-/`.
        package var path: String
        package var place: Place
        /// Whether users get their home here.
        package var hasHomes = false
        /// Further options of `godwit volume storage set`.
        package var arguments: [String] = []
    }

    /// A group of users with a share and quotas.
    package struct Account: Sendable, Equatable {
        /// A DNS label.
        package var name: String
        /// All members, or nil to leave them as they are.
        package var members: [String]?
        /// Further options of `godwit account set`.
        package var arguments: [String] = []
    }
}
