package import JobModel

// A view is the part of the state that a node without the log receives from the leader.
extension ClusterState {
    /// Whether this is a view, in which a missing record may still exist in the cluster.
    package var isView: Bool { viewParts != nil }

    /// The digests of the view's parts, which a leader need not send again.
    package var viewDigests: [UInt64] { viewParts?.map(\.value.digest) ?? [] }

    /// The jobs that a node asks to keep in its view when it connects, even if they have ended or moved away.
    package func jobsToKeep(on node: NodeID) -> [JobID] {
        guard isView else { return jobs(in: .all).lazy.filter { $0.viewHolders.contains(node) }.map(\.id) }
        if viewParts?.isEmpty == true { return jobs(in: .all).map(\.id) }
        return parts(of: WorkSection.name).map { JobID(rawValue: $0.key.scope) }
    }

    /// The value that this view holds for a scope of a section.
    func viewValue<Section: ViewSection>(_ section: Section.Type, scope: String = "") -> Section? {
        viewParts?[Section.key(scope)]?.value as? Section
    }

    /// Applies the leader's changes to a view, and returns the jobs that changed.
    package mutating func applyViewChanges(_ changes: ViewChanges) -> [JobID] {
        let before = self
        if changes.isWhole { self = ClusterState() }
        if var rest = changes.rest {
            jobTable.applyViewChanges([], removing: [], limits: rest.limits)
            rest.jobTable = jobTable
            self = rest
        }
        if viewParts == nil { viewParts = SortedMap() }
        jobTable.applyViewChanges(changes.jobs, removing: changes.removed, limits: limits)
        var removed = changes.removedParts
        if let digests = changes.outdatedDigests.map({ Set($0) }), let viewParts {
            removed += viewParts.filter { digests.contains($0.value.digest) }.map(\.key)
        }
        for key in removed { removePart(key) }
        for part in changes.parts { addPart(part) }
        let changedSections = Set((removed + changes.parts.map(\.key)).map(\.section))
        for section in ViewSections.selectable where changedSections.contains(section.name) { install(section) }
        if let network = changes.network { applyTopicChanges(network) }
        return changedJobs(since: before)
    }

    private mutating func removePart(_ key: ViewKey) {
        viewParts?[key] = nil
        if key.section == JobSection.name {
            jobTable.applyViewChanges([], removing: [JobID(rawValue: key.scope)], limits: limits)
        } else if key.section == NodeSection.name {
            nodeTable.replace([], removing: [NodeID(rawValue: key.scope)])
        }
    }

    private mutating func addPart(_ part: ViewPart) {
        var stored = ViewPart(key: part.key, digest: part.digest)
        switch part.value {
        case let job as JobSection: jobTable.applyViewChanges([job.record], removing: [], limits: limits)
        case let node as NodeSection: nodeTable.replace([node.record], removing: [])
        case let topic as TopicSection: networkView.topics.merge(topic.facts.topics) { $1 }
        case .some(let value): stored.value = value
        // The section comes from a newer release.
        case nil: return
        }
        viewParts?[part.key] = stored
    }

    private mutating func install<Section: ViewSection>(_ section: Section.Type) {
        let values = parts(of: Section.name).compactMap { $0.value as? Section }
        Section.install(values, in: &self)
    }

    private func parts(of section: String) -> [ViewPart] {
        guard let viewParts else { return [] }
        return viewParts.entries { $0.section >= section }.prefix { $0.key.section == section }.map(\.value)
    }
}
