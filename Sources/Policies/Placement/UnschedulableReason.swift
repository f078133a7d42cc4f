package import JobModel
package import ClusterState

/// Why a node cannot take a job.
package enum UnschedulableReason: Sendable, Equatable {
    /// The node is not active.
    case absent(NodeRecord.State)
    case suspect, cordoned, draining
    /// An active or imminent reservation leaves no capacity for the job.
    case reserved
    /// The node already has jobs, and either the new job or one of those jobs needs the node to itself.
    case exclusive
    /// The job asks for other sites, roles, nodes or labels.
    case site, role, name
    /// The job excludes this node.
    case excluded
    /// The job's data may not leave these sites.
    case residency([SiteID])
    /// The job's account may use only these sites.
    case accountSites(AccountID, [SiteID])
    /// The job would exceed its account's limit at the node's site.
    case siteLimit(AccountID, SiteID, limit: String)
    /// The node is a machine of another scheduler, such as Slurm.
    case external
    /// The node belongs to a user, and does not accept this job.
    case owned
    case label(key: String, wanted: String, found: String?)
    /// The node has no entry of `constraints.anyLabels`.
    case labelAlternatives
    /// The node lacks the labels of the job's queue.
    case queue(QueueID)
    /// The node has too few GPUs of the requested kind.
    case gpuKind(GPUKind)
    /// The node does not allow a Linux capability that the job adds.
    case capability(String)
    /// The node does not allow a host device that the job names, or the host network.
    case hostAccess(String)
    /// The node lacks the storage of a volume that the job mounts.
    case volume(String)
    /// The node reports that a path or volume of the job hangs or is missing.
    case mount(String)
    /// The node's agent lacks a feature that the job needs.
    case lacks(NodeFeature)
    /// The node starts no containers, like a gateway by default.
    case takesNoJobs
    /// The job must run in a batch system such as Slurm, and the node cannot submit to one.
    case batchSystem
    /// The node's disk has no space for another container.
    case fullDisk
    /// A start on the node has just failed at a limit of the kernel.
    case kernelLimit
    /// What the job's owner keeps on the node has filled their share of its disk.
    case diskShare
    /// The job's checkpoint is on these other nodes, and cannot be copied.
    case checkpoint([NodeID])
    /// The node cannot restore the job's memory image.
    case platform(PlatformMismatch)
    /// The node runs in a batch allocation that may end before the job does, and it cannot checkpoint the job.
    case allocationEnds
    case vcpus
    /// The job is pinned to more vCPUs than the node has.
    case pinned(total: VCPUCount, wanted: VCPUCount)
    /// The job requires more vCPUs than the node has.
    case tooSmall(total: VCPUCount, wanted: VCPUCount)
    case memory(free: ByteCount, total: ByteCount, wanted: ByteCount)
    case disk(free: ByteCount, total: ByteCount, wanted: ByteCount)
    case devices(free: Int, total: Int, wanted: Int)
    case gpu(GPUMismatch)
    /// The job needs its own IP address, and the node has no suitable bridge.
    case bridge
    /// The job's current or requested address is outside the subnet of the node's bridge.
    case subnet(IPv4Prefix, wanted: String)
    /// All addresses in the node's range are in use.
    case addresses(IPv4Range)

    /// Whether the blocker can clear by itself, when another job ends or the node returns.
    package var isTransient: Bool {
        switch self {
        case .absent, .suspect, .fullDisk, .kernelLimit, .diskShare, .mount, .addresses, .reserved, .exclusive,
            .siteLimit:
            true
        case .memory(_, let total, let wanted), .disk(_, let total, let wanted): wanted <= total
        case .devices(_, let total, let wanted): wanted <= total
        case .gpu(let blocker): blocker.isTransient
        case .cordoned, .draining, .owned, .residency, .site, .role, .name, .excluded, .label, .labelAlternatives,
            .takesNoJobs,
            .checkpoint, .accountSites, .external,
            .platform, .vcpus,
            .pinned, .allocationEnds, .volume,
            .bridge, .subnet, .queue, .gpuKind, .capability, .hostAccess, .batchSystem, .lacks, .tooSmall:
            false
        }
    }

    /// The stable identifier used in the details of a `Reason`.
    var code: String {
        switch self {
        case .absent(let state): state.rawValue
        case .suspect: "suspect"
        case .cordoned: "cordoned"
        case .draining: "draining"
        case .reserved: "reserved"
        case .exclusive: "exclusive"
        case .owned: "owned"
        case .site: "site"
        case .residency: "dataResidency"
        case .accountSites: "accountSites"
        case .siteLimit: "siteLimit"
        case .external: "external"
        case .role: "role"
        case .name: "name"
        case .excluded: "excluded"
        case .label, .labelAlternatives: "label"
        case .queue: "queue"
        case .gpuKind: "gpuKind"
        case .capability: "capability"
        case .hostAccess: "hostAccess"
        case .volume: "volume"
        case .mount: "mount"
        case .lacks: "feature"
        case .takesNoJobs: "takesNoJobs"
        case .batchSystem: "batchSystem"
        case .fullDisk: "diskFull"
        case .kernelLimit: "kernelLimit"
        case .diskShare: "diskShare"
        case .checkpoint: "checkpoint"
        case .platform(let blocker): blocker.code
        case .vcpus, .pinned, .tooSmall: "vcpus"
        case .memory: "memory"
        case .disk: "disk"
        case .devices: "gpus"
        case .gpu(let blocker): blocker.code
        case .allocationEnds: "allocation"
        case .bridge: "bridge"
        case .subnet: "subnet"
        case .addresses: "addresses"
        }
    }

    /// The phrase that follows one node's name in a message.
    package var text: String {
        switch self {
        case .absent(.joining): "is joining"
        case .absent(.lost): "is lost"
        case .absent(let state): "is \(state.rawValue)"
        case .suspect: "is suspect (it does not answer)"
        case .cordoned: "is cordoned"
        case .reserved: "is reserved"
        case .exclusive: "is in use, and this job or the one there is exclusive"
        case .draining: "is being drained"
        case .owned: "takes only its owner's jobs, and no services"
        case .site: "is at a site that the job does not allow"
        case .residency(let sites): "is outside \(sites.siteNames), which the job's data may not leave"
        case .accountSites(let account, let sites): "is outside \(sites.siteNames) of account '\(account)'"
        case .siteLimit(let account, let site, let limit):
            "is at site \(site), where account '\(account)' may have \(limit) at once"
        case .external: "runs only the jobs of another scheduler"
        case .role: "has a role that the job does not allow"
        case .name: "is not among the nodes that the job names"
        case .excluded: "is excluded by the job"
        case .label(let key, let wanted, let found):
            "has \(found.map { "\(key): \($0)" } ?? "no label \(key)"), the job wants \(key): \(wanted)"
        case .labelAlternatives: "has none of the labels that the job chooses among"
        case .queue(let queue): "lacks the labels of queue \(queue)"
        case .gpuKind(let kind): "has too few GPUs \(kind)"
        case .hostAccess(let denied): "does not allow \(denied)"
        case .volume(let name): "does not have the storage of volume '\(name)'"
        case .capability(let name): "does not allow the capability \(name)"
        case .lacks(let feature): "cannot \(feature.verbPhrase)"
        case .takesNoJobs: "starts no containers (limits.schedulesJobs)"
        case .batchSystem: "submits no mirrored jobs (`batch.mirror` on a login node)"
        case .mount(let name): "cannot reach \(name)"
        case .fullDisk: "has a full or missing disk"
        case .kernelLimit: "has reached a limit of its kernel (`godwit status` names it)"
        case .diskShare: "has no space left in the owner's share of its disk"
        case .checkpoint(let holders):
            "does not have the job's checkpoint, which is on \(holders.map { "node \($0)" }.joined(separator: " and "))"
        case .platform(let blocker): blocker.text
        case .allocationEnds:
            "is a pilot that may end before the job; set `checkpoint.portable: true`, or a `timeLimit` that fits"
        case .vcpus: "has no vCPUs for jobs"
        case .pinned(let total, let wanted): "has \(total) vCPUs, the job is pinned to \(wanted)"
        case .tooSmall(let total, let wanted): "has \(total) vCPUs, the job requires \(wanted)"
        case .memory(let free, _, let wanted): "has \(free) of memory free, \(wanted) asked"
        case .disk(let free, _, let wanted): "has \(free) of its disk free, \(wanted) asked"
        case .devices(let free, _, let wanted): "has \(free) GPUs free, \(wanted) asked"
        case .gpu(let blocker): "lacks \(blocker.missingResourceText)"
        case .bridge: "has no bridge for containers with an address of their own (network.bridge)"
        case .subnet(let subnet, let wanted): "has its bridge in \(subnet), which does not include \(wanted)"
        case .addresses(let range): "has no free address in its range \(range)"
        }
    }

    /// The phrase that follows a count of nodes in a message.
    var summary: String {
        switch self {
        case .absent: "not active"
        case .suspect: "not answering"
        case .cordoned: "cordoned"
        case .reserved: "reserved"
        case .exclusive: "in use, while a job is exclusive"
        case .draining: "being drained"
        case .owned: "taking only their owners' jobs"
        case .site: "at other sites"
        case .residency(let sites): "outside \(sites.siteNames) (data residency)"
        case .accountSites(let account, let sites): "outside \(sites.siteNames) of account '\(account)'"
        case .siteLimit(let account, let site, _): "at site \(site), where account '\(account)' is at its limit"
        case .external: "running only the jobs of another scheduler"
        case .role: "of another role"
        case .name: "not named by the job"
        case .excluded: "excluded by the job"
        case .labelAlternatives: "without any of its labels"
        case .label(let key, let wanted, _): "without label \(key): \(wanted)"
        case .queue(let queue): "without the labels of queue \(queue)"
        case .gpuKind(let kind): "with too few GPUs \(kind)"
        case .hostAccess(let denied): "not allowing \(denied)"
        case .volume(let name): "without the storage of volume '\(name)'"
        case .capability(let name): "not allowing the capability \(name)"
        case .lacks(let feature): "unable to \(feature.verbPhrase)"
        case .takesNoJobs: "starting no containers (limits.schedulesJobs)"
        case .batchSystem: "submitting no mirrored jobs (`batch.mirror` on a login node)"
        case .mount(let name): "unable to reach \(name)"
        case .fullDisk: "with a full or missing disk"
        case .kernelLimit: "at a limit of the kernel"
        case .diskShare: "without space in the owner's share of their disk"
        case .checkpoint: "without its checkpoint"
        case .platform(let blocker): blocker.summary
        case .allocationEnds: "in an allocation that may end before the job"
        case .vcpus: "without vCPUs for jobs"
        case .pinned(_, let wanted), .tooSmall(_, let wanted): "without \(wanted) vCPUs"
        case .memory(_, _, let wanted): "without \(wanted) of free memory"
        case .disk(_, _, let wanted): "without \(wanted) free on their disk"
        case .devices(_, _, let wanted): "without \(wanted) free GPUs"
        case .gpu(let blocker): "without \(blocker.missingResourceText)"
        case .bridge: "without a bridge for containers (network.bridge)"
        case .subnet(_, let wanted): "with a bridge whose network does not include \(wanted)"
        case .addresses: "without a free address"
        }
    }

    /// Whether two blockers for one job have the same summary.
    func hasSameSummary(_ other: UnschedulableReason) -> Bool {
        switch (self, other) {
        case (.absent, .absent), (.memory, .memory), (.disk, .disk), (.devices, .devices), (.pinned, .pinned),
            (.checkpoint, .checkpoint), (.subnet, .subnet), (.addresses, .addresses), (.tooSmall, .tooSmall):
            true
        case (.platform(let one), .platform(let other)): one.hasSameSummary(other)
        case (.label(let key, _, _), .label(let otherKey, _, _)): key == otherKey
        case (.gpu(.memory), .gpu(.memory)): true
        default: self == other
        }
    }

    /// The label of a node that takes no jobs because its disk is full or its checkpoint disk is missing.
    package static let fullDiskLabel = Label(key: "godwit-disk", value: "full")

    /// The label of a node that takes no jobs because it has reached a limit of the kernel.
    package static let kernelLimitLabel = Label(key: "godwit-kernel", value: "exhausted")

    /// Whether a node takes no jobs because its disk is full.
    package static func isDiskFull(_ record: NodeRecord) -> Bool {
        record.label(fullDiskLabel.key) == fullDiskLabel.value
    }

    /// Whether a node would refuse to start a job's container.
    ///
    /// A node with a full disk takes no jobs either, but a job that names it or its role may wait for it.
    package static func isRefused(_ specification: JobSpecification, by record: NodeRecord) -> Bool {
        let constraints = specification.constraints
        guard !record.takesJobs, specification.execution.usesClusterResources else { return false }
        return !isDiskFull(record) || constraints.roles.isEmpty && constraints.nodes.isEmpty
    }

    /// The first constraint that a node violates, or nil.
    package static func violatedConstraint(
        of constraints: JobSpecification.Constraints,
        on node: NodeID,
        site: SiteID,
        role: NodeRole,
        labels: [Label]
    ) -> UnschedulableReason? {
        if !constraints.sites.isEmpty, !constraints.sites.contains(site) { return .site }
        if !constraints.roles.isEmpty, !constraints.roles.contains(role) { return .role }
        if !constraints.nodes.isEmpty, !constraints.nodes.contains(node) { return .name }
        if constraints.excludedNodes.contains(node) { return .excluded }
        func firstMissing(of wanted: [Label]) -> UnschedulableReason? {
            for label in wanted {
                let found = labels.first { $0.key == label.key }?.value
                if found != label.value { return .label(key: label.key, wanted: label.value, found: found) }
            }
            return nil
        }
        if let missing = firstMissing(of: constraints.labels) { return missing }
        let alternatives = constraints.labelAlternatives
        return alternatives.isEmpty || alternatives.contains { firstMissing(of: $0) == nil } ? nil : .labelAlternatives
    }

    /// The first static requirement of a job that a node fails, or nil.
    package static func violatedConstraint(
        of specification: JobSpecification,
        on record: NodeRecord
    ) -> UnschedulableReason? {
        if record.isExternal { return .external }
        if let sites = specification.allowedSites, !record.isInAllowedSites(sites) { return .residency(sites) }
        if specification.execution.needsLoginNode, !record.takesMirroredJobs { return .batchSystem }
        for mount in specification.volumes where mount.nodes.map(record.hasStorage) == false {
            return .volume(mount.name)
        }
        if let queue = specification.scheduling.queue, !record.serves(queue) { return .queue(queue) }
        if let kind = specification.resources.gpuKind, record.gpuCount(of: kind) < specification.resources.gpus {
            return .gpuKind(kind)
        }
        if let name = specification.container.capability(refusedBy: record.labels) { return .capability(name) }
        if specification.needsHostAccess, let denied = HostAccess(record.labels).denial(of: specification) {
            return .hostAccess(denied)
        }
        if let feature = specification.firstRequiredFeature(among: record.missingFeatures) { return .lacks(feature) }
        if let wanted = specification.container.disk, let total = record.disk, wanted > total {
            return .disk(free: total, total: total, wanted: wanted)
        }
        return violatedConstraint(
            of: specification.constraints,
            on: record.node,
            site: record.site,
            role: record.role,
            labels: record.allLabels
        ) ?? sizeBlocker(of: specification, among: record.vcpus)
    }

    /// A blocker if a node with `vcpus` is smaller than the job requires.
    package static func sizeBlocker(of specification: JobSpecification, among vcpus: VCPUCount) -> UnschedulableReason?
    {
        specification.requiredCPUs.flatMap { $0 > vcpus ? .tooSmall(total: vcpus, wanted: $0) : nil }
    }

    /// Why a node cannot give a job its own IP address, or nil.
    private static func networkBlocker(for job: PlacementCandidate, on node: NodeView) -> UnschedulableReason? {
        guard let wanted = job.specification.network else { return nil }
        // An isolated job needs a routed bridge, because traffic on a manually created bridge bypasses the firewall.
        guard let network = node.record.network, network.isRouted || !job.specification.isIsolated else {
            return .bridge
        }
        if let address = job.address {
            return network.canKeep(address) ? nil : .subnet(network.subnet, wanted: "\(address)")
        }
        if let text = wanted.text { return wanted.fits(network) ? nil : .subnet(network.subnet, wanted: text) }
        return node.freeAddresses > 0 ? nil : .addresses(network.range)
    }

    /// Runs the node filters, and returns the first failure or nil.
    ///
    /// Settings and constraints are checked before free resources, so a permanent blocker is usually reported first.
    static func firstBlocker(for job: PlacementCandidate, on node: NodeView) -> UnschedulableReason? {
        let record = node.record
        guard record.state == .active || record.state == .lost else { return .absent(record.state) }
        if record.owner?.admits(job.specification, of: job.submitter) == false {
            let named = job.specification.constraints.nodes
            return named.isEmpty || named.contains(record.node) ? .owned : .name
        }
        if let blocker = violatedConstraint(of: job.specification, on: record) { return blocker }
        let denial = job.agreementBlocker(at: record.site, node.agreements)
        if case .accountSites = denial { return denial }
        // This applies even to a job that names the node.
        if isDiskFull(record) { return .fullDisk }
        if record.labels.contains(kernelLimitLabel) { return .kernelLimit }
        let unavailable = MountKey.unavailable(by: record.labels)
        if let mount = job.mounts(among: unavailable).first { return .mount(mount.name) }
        // A job that continues is not held up, since its own checkpoint may be what fills the share.
        if job.specification.fullShare(among: unavailable, of: job.submitter) != nil, job.checkpoint == nil,
            job.platform == nil
        {
            return .diskShare
        }
        if isRefused(job.specification, by: record) { return .takesNoJobs }
        if let checkpoint = job.checkpoint, !checkpoint.isTransferable, !checkpoint.holders.contains(record.node) {
            return .checkpoint(checkpoint.holders)
        }
        if job.checkpoint != nil || job.platform != nil, !record.hasCheckpointFeature(for: job.specification) {
            return .lacks(job.specification.checkpointFeature)
        }
        if let blocker = job.platformMismatch(on: record) { return .platform(blocker) }
        if let request = job.gpuRequest, request.count <= record.deviceCount,
            let blocker = GPUMismatch(to: request, among: record.gpuDevices)
        {
            return .gpu(blocker)
        }
        if let blocker = networkBlocker(for: job, on: node) { return blocker }
        if record.isDraining { return .draining }
        if node.capacity.isPilot, let blocker = PilotAllocation.blocker(to: job, on: record) { return blocker }
        if record.isCordoned { return .cordoned }
        if record.vcpus <= .zero { return .vcpus }
        if let pinned = job.pinnedVCPUs, pinned > record.vcpus { return .pinned(total: record.vcpus, wanted: pinned) }
        if let denial { return denial }
        let otherReservations = node.reservations.filter { $0.name != job.specification.scheduling.reservation }
        if otherReservations.contains(where: { $0.each == nil }) { return .reserved }
        let free = record.memory - node.memory
        if job.memory > free, job.memory > .zero {
            return .memory(free: max(.zero, free), total: record.memory, wanted: job.memory)
        }
        if let wanted = job.specification.container.disk, let total = record.disk, wanted > total - node.disk {
            return .disk(free: max(.zero, total - node.disk), total: total, wanted: wanted)
        }
        if let shortage = node.gpuShortage(for: job) { return shortage }
        let reservedAmounts = otherReservations.reduce(Amounts.zero) { $0 + ($1.each ?? .zero) }
        if job.memory > .zero, Double((free - job.memory).rawValue) < reservedAmounts.memory { return .reserved }
        if job.gpuCount > 0, reservedAmounts.gpus > 0,
            Double(record.deviceCount - node.deviceCount - job.gpuCount) < reservedAmounts.gpus
        {
            return .reserved
        }
        if node.capacity.isExclusive || job.specification.isExclusive && node.jobCount > 0 { return .exclusive }
        // Liveness is checked last, because the other blockers would remain when the node returns.
        if record.state == .lost { return .absent(.lost) }
        return node.isSuspect ? .suspect : nil
    }
}

extension NodeFeature {
    /// The feature as a verb phrase, for messages that say what a node cannot do.
    var verbPhrase: String {
        switch self {
        case .containers: "run containers"
        case .cgroups: "use cgroups"
        case .userIDs: "run a job as a non-root `user`"
        case .isolation: "isolate a job, as `privacy` demands"
        case .checkpoints: "checkpoint or restore a job without `checkpoint.portable`"
        case .portableCheckpoints: "run a job with `checkpoint.portable` (see `limits.portableJobs`)"
        }
    }
}
