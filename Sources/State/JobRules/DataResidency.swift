package import JobModel
package import NodeRules
import StateCore

// Which nodes may have the data of a job that has `allowedSites`.
extension NodeRecord {
    /// Whether the node may hold data that is restricted to these sites; nil means unrestricted data.
    ///
    /// A node that belongs to a user never holds restricted data, because its owner can claim any site for it.
    package func isInAllowedSites(_ sites: [SiteID]?) -> Bool {
        sites.map { owner == nil && $0.contains(site) } ?? true
    }
}

extension [SiteID] {
    /// "site a" or "sites a, b", for messages.
    package var siteNames: String { (count == 1 ? "site " : "sites ") + map(\.rawValue).joined(separator: ", ") }
}

extension ServiceView {
    /// The sites that may receive responses from every instance of the service; nil means all sites.
    package var allowedSites: [SiteID]? {
        let lists: [[SiteID]] = (instances.isEmpty ? [record] : instances).compactMap(\.specification.allowedSites)
        return lists.first?.filter { site in lists.allSatisfy { $0.contains(site) } }
    }
}

extension JobSpecification {
    /// What the cluster's state may hold of the message that a call's program has left; nil if that is empty.
    ///
    /// The state reaches every site, so a restricted call gets a notice in place of the program's words.
    package func storableFailureMessage(from text: String) -> String? {
        guard let message = FunctionCall.failureMessage(from: text) else { return nil }
        guard let sites = allowedSites else { return message }
        return "It failed, and its message was not stored, because its data may not leave \(sites.siteNames). "
            + "The function's owner can read the log there."
    }
}

extension JobChange {
    /// Refuses a node outside the job's `allowedSites`, even if the leader's scheduler has chosen that node.
    func requireAllowedSite(_ node: NodeRecord) throws(Refusal) {
        guard let sites = record.specification.allowedSites, !node.isInAllowedSites(sites) else { return }
        throw refuse("its data may not leave \(sites.siteNames)", "Choose a node there.")
    }
}
