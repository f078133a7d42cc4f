import ClusterState
import ControlMessages
import JobModel
import Peers
import Records
import Replication
import Storage
import TLS
import Transport

/// Answers `godwit dataset lineage` with the requested versions that the caller may see.
struct LineageHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    func lineage(_ request: WireLineageRequest, _ call: RPCCall) async throws -> WireLineageReply {
        guard request.name.isEmpty != request.job.isEmpty else {
            throw RPCFailure(.invalid, "name either a dataset or a job")
        }
        guard ["", "up", "down"].contains(request.direction) else {
            throw RPCFailure(.invalid, "the direction is up or down; leave it out for both")
        }
        // Read the state before the archive, so that a job that ends meanwhile is in at least one of them.
        let view = CatalogView(state: await replica.state, viewer: call.viewer, time: now())
        var page = try LineagePage(request, view: view, store: await replica.recordStore())
        let starts: (up: [DatasetVersionID], down: [DatasetVersionID])
        if request.job.isEmpty {
            let roots = try versions(DatasetReference(inRequest: request.name), view)
            page.reply.roots = roots.prefix(CatalogView.versionLimit).map(\.description)
            starts = (roots, roots)
        } else {
            let record = try await job(request.job, page)
            page.reply.roots = [record.job.rawValue]
            if request.pageToken.isEmpty { page.add(record) }
            starts = (record.inputs, record.outputs)
        }
        let table = view.state.datasets
        let ancestors = request.direction == "down" ? [] : table.ancestry(of: starts.up)
        let descendants = request.direction == "up" ? [] : table.descendants(of: starts.down)
        // An owner sees every version derived from their data, no matter who created it.
        let auditable = Set(table.descendants(of: descendants.map(\.id).filter { view.mayAudit($0.name) }).map(\.id))
        let visibleDescendants = descendants.filter { auditable.contains($0.id) || view.maySee($0) }
        try await page.fill(ancestors: ancestors, descendants: visibleDescendants, auditable: auditable)
        page.reply.cluster = call.peer.cluster.rawValue
        page.reply.warning = try await replica.warning(about: .provenance)
        return page.reply
    }

    private func versions(_ reference: DatasetReference, _ view: CatalogView) throws -> [DatasetVersionID] {
        guard let number = reference.number else { return try view.dataset(reference.name).versions.map(\.id) }
        let id = DatasetVersionID(reference.name, number)
        if let version = view.state.datasets[id], view.maySee(version) { return [id] }
        return [try view.dataset(reference.name).existingVersion(number).id]
    }

    private func job(_ reference: String, _ page: LineagePage) async throws -> ProvenanceRecord {
        let view = page.view
        var id = JobID(rawValue: reference)
        let resolvedJob = try? await replica.resolve(reference)
        if let resolvedJob {
            try resolvedJob.requireRunnable()
            id = resolvedJob.primaryJobID
        }
        var found = try await page.record(of: id)
        if found == nil, resolvedJob == nil {
            found = try await page.store.provenance(
                named: reference,
                user: view.viewer.seesAll ? nil : view.viewer.user
            )
        }
        if let found, view.maySeeJob(found) || found.inputs.contains(where: { view.mayAudit($0.name) }) { return found }
        throw RPCFailure(
            .notFound,
            "no job '\(reference.prefix(100))' has started with a dataset; check its name or ID"
        )
    }
}
