import ClusterState
import JobModel
import Replication

// Warnings about what can affect a service even if its instances are ready, such as a missing ingress node or secret.
extension ClusterState {
    /// The nodes that serve the routes of a service whose data is restricted to these sites.
    func ingressNodes(within sites: [SiteID]?) -> [NodeRecord] {
        nodes.filter { $0.isIngress && $0.state != .left && $0.isInAllowedSites(sites) }
    }

    /// Warns if a file asks for larger volumes than its instances already have, since `size` only sizes new ones.
    func quotaWarnings(about specification: JobSpecification, of owner: UserID) -> [String] {
        specification.instanceVolumes.compactMap { mount in
            let name = specification.volumeName(mount, ofOrdinal: 0)
            guard let size = mount.perInstance?.size, let quota = volumes[VolumeID(name, of: owner)]?.quota,
                quota < size
            else { return nil }
            return "the existing volumes keep their quota; run `godwit volume resize \(name) --quota \(size)`, and "
                + "likewise for the other instances"
        }
    }

    /// Warns if other users' jobs can bypass the protection of a service's routes.
    func protectionWarnings(about specification: JobSpecification) -> [String] {
        guard !access.isEnforced(.privacy), specification.service?.routes.contains(where: \.options.isProtected) == true
        else { return [] }
        return [
            "`privacy` is not enforced, so other users' jobs on a node's network can connect to the instances without "
                + "passing `login` or `allow`"
        ]
    }

    /// Returns a warning if no ingress node is available to serve these routes.
    func missingIngressMessage(for routes: [ServiceRoute], within sites: [SiteID]?) -> String? {
        guard !routes.isEmpty else { return nil }
        let ingressNodes = self.ingressNodes(within: sites)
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
        let name = service.record.specification.name
        var problems = [
            missingIngressMessage(for: service.settings.routes, within: service.allowedSites),
            missingSecretMessage(for: service.record),
        ]
        if service.hasCompleted, service.settings.port != nil {
            problems.append("it has exited with code 0, so its port is closed until `godwit service restart \(name)`")
        }
        // The instances of a version usually have the same warnings.
        let ofFiles = service.instances.last { !$0.result.fileWarnings.isEmpty && $0.instance?.retirement == nil }?
            .result.fileWarnings
        return (problems.compactMap(\.self).map { $0 + "." } + (ofFiles ?? [])).map { "Service '\(name)': \($0)" }
    }

    /// The warnings about the caller's visible services, for `godwit status`.
    var serviceWarnings: [String] {
        let viewer = visibility(for: .present)
        let lines = services.filter { viewer.includes($0.record) }.flatMap { warnings(about: $0) }
        guard lines.count > 5 else { return lines }
        return lines.prefix(4) + ["Services have \(lines.count - 4) more warnings; see `godwit service show`."]
    }
}
