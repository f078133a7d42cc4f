import ClusterState
import JobModel
import Testing

@testable import Jobs
@testable import Scaling

/// Results are never left only on an autoscaled machine.
struct MachineResultsTests {
    @Test func `One voter of each site is tried, first at the site of restricted data`() {
        let voters = [("a1", "a"), ("a2", "a"), ("b1", "b"), ("c1", "c")].map {
            (node: NodeID(rawValue: $0), site: SiteID(rawValue: $1))
        }
        func keepers(_ site: String?) -> [String] {
            OutputFetch.keepers(among: voters, leader: voters[1], preferring: site.map(SiteID.init(rawValue:)))
                .map(\.rawValue)
        }
        #expect(keepers(nil) == ["a2", "b1", "c1"])
        #expect(keepers("c") == ["c1", "a2", "b1"])
        #expect(keepers("cloud") == ["a2", "b1", "c1"])
    }

    @Test func `Writable mounts and the output folder are checked, and read-only mounts are not`() {
        var job = JobSpecification(name: "fit", kind: .batch, image: .rootFolder(path: "/image"))
        job.mounts = [
            .init(source: "/in", target: "/a", isReadOnly: true),
            .init(source: "/work", target: "/b", isReadOnly: false),
        ]
        job.files.output = JobOutput(.folder(path: "/out"))
        let id = JobID(rawValue: "fit1aaaaaaaa")
        let record = JobRecord(Submission(id: id, specification: job, submitter: UserID(rawValue: "ada"), time: .epoch))
        let paths = ClusterState().requiredPaths(of: record, on: NodeID(rawValue: "m-1"))
        #expect(paths.filter(\.isWritten).map(\.path).sorted() == ["/out", "/work"])
    }
}
