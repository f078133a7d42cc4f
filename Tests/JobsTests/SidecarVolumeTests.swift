import JobModel
import Testing

@testable import Jobs

/// Which `VOLUME` of an extra container's image keeps a service from starting.
struct SidecarVolumeTests {
    private func loss(_ role: ExtraContainer.Role, own: [String] = [], main: [String] = []) -> String? {
        var job = JobSpecification(name: "site", kind: .batch, image: .rootFolder(path: "/image"))
        var entries = job
        job.volumes = main.map { VolumeMount(name: "main", target: $0) }
        entries.volumes = own.map { VolumeMount(name: "own", target: $0) }
        let extra = ExtraContainer(name: "db", role: role)
        job.add(extra, withEntriesOf: entries)
        return ExtraContainersHook.dataLoss(of: extra, in: job, imageVolumes: ["/data", "/tmp"])
    }

    @Test func `A sidecar needs a mount of its own at its image's VOLUME`() {
        #expect(loss(.sidecar)?.hasSuffix("for /data.") == true)
        #expect(loss(.earlySidecar, main: ["/data"]) != nil)
        #expect(loss(.sidecar, own: ["/data"]) == nil)
    }

    @Test func `An init container needs none`() { #expect(loss(.initial) == nil) }
}
