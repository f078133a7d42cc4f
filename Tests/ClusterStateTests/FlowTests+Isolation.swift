import ClusterState
import JobModel
import Testing

// Work that was submitted before `privacy` was enforced.
extension FlowTests {
    @Test mutating func `Enforcing privacy isolates the next jobs of users, and a network reaches them later`() throws {
        let administrator = UserID(rawValue: "root")
        submit(try submission("s") { $0.schedule = JobSpecification.Schedule(when: "R//PT1M") })
        submit(try submission("waiting"))
        submit(try submission("running"))
        try run("running", code: nil)
        var own = try submission("own")
        own.submitter = administrator
        submit(own)
        bench.apply(.access(.setGates([.privacy], closed: true, by: administrator, time: time)))
        #expect(try self["s"].specification.hasOnlyLoopback && self["waiting"].specification.isIsolated)
        bench.apply(.network(.setNetwork(NetworkSettings(), by: administrator, time: time)))
        for turn in bench.state.dueRuns(at: time) { bench.apply(turn) }
        let jobs = try ["s[1]", "waiting", "running", "own"].map { try self[$0].specification }
        #expect(jobs.map(\.isIsolated) == [true, true, false, false])
        #expect(jobs.map { $0.network != nil } == [true, true, false, false])
    }
}
