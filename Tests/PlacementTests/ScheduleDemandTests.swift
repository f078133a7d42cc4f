import JobModel
import Testing

struct ScheduleDemandTests {
    /// The first run fills the node that stays, and outlasts the period.
    @Test(arguments: JobSpecification.Schedule.OverlapPolicy.allCases)
    func onlyARunThatCanBeginBesideTheLastGetsAMachine(overlap: JobSpecification.Schedule.OverlapPolicy) {
        var cloud = Cloud(vcpus: 4)
        cloud.set()
        cloud.submit(runs: 5000) {
            $0.schedule = .init(when: "R//PT300S")
            $0.schedule?.overlap = overlap
        }
        cloud.run(590, overlap == .allow ? "a-1 booting" : "")
    }
}
