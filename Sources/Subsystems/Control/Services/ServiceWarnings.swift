import ClusterState
import JobModel
import Replication

// Warnings about a missing ingress node or secret, which can affect a service even if its instances are ready.
extension ClusterState {
    /// Returns a warning if no ingress node is available to serve these routes.
    func missingIngressMessage(for routes: [ServiceRoute], within sites: [SiteID]?) -> String? {
        guard !routes.isEmpty else { return nil }
        let ingressNodes = nodes.filter { $0.isIngress && $0.state != .left && $0.isInAllowedSites(sites) }
        if ingressNodes.contains(where: { $0.state != .lost }) { return nil }
        if let lost = ingressNodes.first {
            return "its ingress node \(lost.node) is lost, so its routes may not answer"
        }
        let place = sites == nil ? "" : " at a site that may have its data"
        return "no node\(place) serves its routes; an administrator sets `ingress.http` on one"
    }

    /// Returns a warning if the service version needs a secret that its owner does not have.
    func missingSecretMessage(for version: JobRecord) -> String? {
        version.specification.neededSecrets.first { secrets.secret($0, of: version.submitter) == nil }
            .map { SecretTable.missingSecretMessage(for: $0, owner: version.submitter) }
    }

    func warnings(about service: ServiceView) -> [String] {
        guard !service.isRemoving else { return [] }
        let problems = [
            missingIngressMessage(for: service.settings.routes, within: service.allowedSites),
            missingSecretMessage(for: service.record),
        ]
        return problems.compactMap(\.self).map { "Service '\(service.record.specification.name)': \($0)." }
    }

    /// The warnings about the caller's visible services, for `godwit status`.
    var serviceWarnings: [String] {
        let viewer = visibility(for: .present)
        let lines = services.filter { viewer.includes($0.record) }.flatMap { warnings(about: $0) }
        guard lines.count > 5 else { return lines }
        return lines.prefix(4) + ["Services have \(lines.count - 4) more warnings; see `godwit service show`."]
    }
}
