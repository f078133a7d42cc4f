import ClusterModel
import TLS

extension HostFacts {
    /// Reads what the step `inspect` prints: lines `KEY VALUE`, and the node's certificates.
    ///
    /// `isWanted` tells whether a package with a given SHA-256, or one without a record, is that of the cluster file.
    init(report: String, isWanted: (String?) -> Bool) throws(SetupFailure) {
        self.init()
        let lines = report.split(separator: "\n")
        func value(_ key: String) -> String? {
            lines.first { $0.hasPrefix(key + " ") }.map { escapingControls(String($0.dropFirst(key.count + 1))) }
        }
        version = value("version")
        hasPackage = isWanted(value("package"))
        isAgentRunning = value("running") != nil
        founder = value("founder")
        guard value("identity") != nil else { return }
        let certificates = (try? readCertificates(pem: Array(report.utf8))) ?? []
        let roots = certificates.filter { $0.isAuthority && $0.subject == $0.issuer }
        guard let own = certificates.first,
            case .node(let cluster, let site, let node, let role)? = try? own.identity,
            let root = own.authority(among: roots, through: certificates.filter { $0.subject != $0.issuer })
        else {
            throw SetupFailure(
                "/etc/godwit/node.pem there is damaged, or belongs to an owned or autoscaled node; take the machine out "
                    + "of the file, or run 'apt purge godwit' on it"
            )
        }
        identity = Identity(cluster: cluster, node: node, site: site, role: role, authority: root.fingerprintDigits)
    }
}
