/// The options of `godwitd restore`.
package struct RestoreOptions: Sendable {
    /// Where the backup is.
    package enum Source: Sendable {
        /// A file with the state.
        case file(String)
        /// A folder or bucket with the state and the data.
        case destination(String)
    }

    let source: Source
    let configurationPath: String
    /// The file with the passphrase or the recovery key.
    package var passphrasePath: String?
    /// The file with the credentials of a bucket.
    package var credentialsPath: String?
    /// The node that a machine without a certificate becomes; nil uses the host name.
    package var name: String?
    /// The address of the cluster that this node joins, instead of restoring the state.
    package var join: String?
    /// Changes of the configuration, of the form `section.key=value`.
    package var settings: [String] = []
    /// The shared storages whose volumes another node restores.
    package var skippedStorages: [String] = []
    /// Whether the question on the terminal is skipped.
    package var isConfirmed = false

    package init(source: Source, configurationPath: String) {
        self.source = source
        self.configurationPath = configurationPath
    }
}
