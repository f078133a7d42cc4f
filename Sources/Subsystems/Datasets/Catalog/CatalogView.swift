import ClusterState
import ControlMessages
import DatasetFiles
import JobModel
import Transport

/// The dataset catalog as one caller may see it, whether or not `privacy` is enforced.
struct CatalogView {
    /// The maximum number of versions in one reply.
    static let versionLimit = 1000

    let state: ClusterState
    let viewer: Viewer
    let time: Timestamp

    /// Whether the caller sees a dataset's grants and all its uses: as its owner, an administrator or an auditor.
    func mayAudit(_ name: DatasetID) -> Bool {
        viewer.seesAll || viewer.user != nil && state.datasets[name]?.owner == viewer.user
    }

    func maySee(_ name: DatasetID) -> Bool { mayAudit(name) || state.datasets[name].flatMap(access) != nil }

    /// Whether the caller may see a version.
    ///
    /// A user who has read it can trace its lineage even after the grant has ended.
    func maySee(_ version: DatasetVersion) -> Bool {
        maySee(version.id.name) || viewer.user.map(version.readers.contains) == true
    }

    private func access(to dataset: Dataset) -> DatasetAccess? {
        viewer.user.flatMap { state.access(of: $0, to: dataset, at: time) }
    }

    func dataset(_ name: DatasetID) throws -> Dataset {
        if let dataset = state.datasets[name], maySee(name) { return dataset }
        throw Refusal.noDataset(name, for: viewer.user ?? UserID(rawValue: "the caller"))
    }

    /// Describes a dataset for one row of `godwit dataset list`.
    func summary(_ dataset: Dataset) -> WireDataset {
        var wire = WireDataset()
        wire.name = dataset.name.rawValue
        wire.owner = dataset.owner.rawValue
        wire.createdUnixSeconds = dataset.created.seconds
        wire.replicas = UInt32(dataset.replicas)
        wire.sites = dataset.sites?.map(\.rawValue) ?? []
        wire.access = access(to: dataset)?.rawValue ?? ""
        wire.removed = dataset.removed != nil
        let remainingVersions = dataset.versions.filter { $0.removed == nil }
        wire.versionCount = UInt32(remainingVersions.count)
        if let newest = dataset.newestUsable ?? remainingVersions.last { wire.versions = [self.wire(newest)] }
        return wire
    }

    func details(_ dataset: Dataset) -> WireDataset {
        var wire = summary(dataset)
        wire.versions = bounded(dataset.versions.reversed())
        if mayAudit(dataset.name) { wire.grants = dataset.grants.map(WireDatasetGrant.init) }
        state.visit(.usingDatasets) { job in
            let reads = job.specification.datasetReferences.contains { $0.name == dataset.name }
            if reads || job.specification.outputDataset == dataset.name, job.countsAsJob { wire.liveJobs += 1 }
            return true
        }
        return wire
    }

    /// Converts as many leading versions as fit into a reply.
    func bounded(_ versions: [DatasetVersion]) -> [WireDatasetVersion] {
        var budget = ReplyBudget(byteCount: 400 << 10)
        return Array(versions.prefix(Self.versionLimit).map(wire).prefix { budget.take($0) })
    }

    func wire(_ version: DatasetVersion) -> WireDatasetVersion {
        var wire = WireDatasetVersion()
        wire.id = version.id.description
        wire.number = UInt32(clamping: version.id.number)
        wire.owner = state.datasets[version.id.name]?.owner.rawValue ?? ""
        wire.state = version.stateName
        let incomplete = "Its job did not complete, so it is read only by its number."
        wire.message = version.withdrawalMessage ?? (version.isIncomplete ? incomplete : "")
        if version.isInTrash { wire.message = "\(version.id) is in the trash of its owner." }
        if let time = version.withdrawal?.time, case let nodes = state.nodesWithCopies(ofWithdrawalAt: time),
            !nodes.isEmpty
        {
            wire.message += " The withdrawal is unfinished: \(shortList(nodes.map(\.rawValue))) may still have copies."
        }
        if version.isUsable, let loss = state.lossMessage(of: version) {
            wire.state = "lost"
            wire.message = loss
        }
        wire.invalidSinceUnixSeconds = version.withdrawal?.time.seconds ?? 0
        wire.creator = version.creator.rawValue
        wire.createdUnixSeconds = version.created.seconds
        wire.job = version.job?.rawValue ?? ""
        wire.inputs = version.inputs.map(\.description)
        wire.sites = version.sites?.map(\.rawValue) ?? []
        wire.restrictedBy = version.restrictions.compactMap { $0.source?.rawValue }
        wire.sizeBytes = UInt64(clamping: version.content.size.rawValue)
        wire.fileCount = UInt64(clamping: version.content.fileCount)
        // A lineage may list versions that the caller cannot read. Hide their digests, which would let the caller
        // confirm a guess of the content.
        guard maySee(version) else { return wire }
        wire.manifest = version.content.manifest
        if let image = version.image { wire.image = self.wire(image) }
        wire.holders = version.holders.filter { state.node($0)?.state.isLive == true }.map(\.rawValue)
        if version.keepsFiles { wire.copies = (version.copySites ?? []).map { copy(of: version, at: $0) } }
        switch version.content.origin {
        case .stored: break
        case .storage(let place, _): wire.source = place.description
        case .folder(let path): wire.source = path
        }
        return wire
    }

    private func copy(of version: DatasetVersion, at site: SiteID) -> WireDatasetCopy {
        func isAtSite(_ name: NodeID) -> Bool { state.node(name).map { $0.site == site && $0.state.isLive } == true }
        let holder = version.holders.first(where: isAtSite)
        var wire = WireDatasetCopy()
        wire.site = site.rawValue
        wire.node = (holder ?? version.wantedHolders.first(where: isAtSite))?.rawValue ?? ""
        wire.state = holder != nil ? "complete" : wire.node.isEmpty ? "waiting" : "copying"
        return wire
    }

    func wire(_ record: ProvenanceRecord) -> WireLineageJob {
        var wire = WireLineageJob()
        wire.id = record.job.rawValue
        wire.name = record.name
        wire.user = record.user.rawValue
        wire.node = record.node?.rawValue ?? ""
        wire.state = record.state.rawValue
        wire.startedUnixSeconds = record.started.seconds
        wire.endedUnixSeconds = record.ended?.seconds ?? 0
        wire.image = record.image
        wire.imageDigests = record.imageDigests
        wire.destinations = record.destinations
        wire.inputs = record.inputs.map(\.description)
        wire.outputs = record.outputs.map(\.description)
        wire.invalid = record.inputs.contains { state.datasets[$0]?.withdrawal != nil }
        if maySeeJob(record) { wire.command = record.command }
        return wire
    }

    /// Whether the caller may see a job's details; access to one of the job's output datasets is enough.
    func maySeeJob(_ record: ProvenanceRecord) -> Bool {
        state.visibility(for: viewer).includes(owner: record.user, account: record.account)
            || record.outputs.contains { maySee($0.name) }
    }
}

extension DatasetVersion {
    fileprivate var stateName: String {
        if isWithdrawn { return "withdrawn" }
        if removed != nil { return "removed" }
        return withdrawal != nil ? "invalid" : isIncomplete ? "incomplete" : "valid"
    }
}

extension JobRecord {
    /// Whether this counts as a job in the totals shown to users, which exclude parent records.
    ///
    /// The individual members of a multi-node job (gang) are excluded too.
    var countsAsJob: Bool { role.isRunnable && role.countsAsJob }
}

extension WireDatasetGrant {
    fileprivate init(_ grant: DatasetGrant) {
        self.init()
        switch grant.grantee {
        case .user(let name): user = name.rawValue
        case .account(let name): account = name.rawValue
        }
        access = grant.access.rawValue
        untilUnixSeconds = grant.until?.seconds ?? 0
    }
}

extension DatasetReference {
    /// Parses the name in a request, or throws an `RPCFailure` that explains the syntax.
    init(inRequest text: String) throws {
        guard let reference = Self(text: text) else { throw RPCFailure(.invalid, Self.syntax) }
        self = reference
    }
}
