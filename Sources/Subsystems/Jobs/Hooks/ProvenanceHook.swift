import ClusterState
import Containers
import JobModel

/// Records the image digest of a job that uses datasets, before its program can read or write them.
struct ProvenanceHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard let recordedDigests = record.datasets?.imageDigests else { return }
        let uploadDigest = record.specification.files.imageDigest.map { "sha256:\($0)" }
        guard let digest = plan.image?.pin.manifestDigest ?? uploadDigest, !recordedDigests.contains(digest) else {
            return
        }
        await context.report([.dataset(.reportImage(job: record.id, digest: digest))])
        try Task.checkCancellation()
    }
}
