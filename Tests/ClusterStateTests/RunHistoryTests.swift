import ClusterState
import JobModel
import Testing

struct RunHistoryTests {
    private static let ada = UserID(rawValue: "ada")
    private static let run = RunSample(cpuTime: .seconds(1), runTime: .seconds(1))
    private var history = RunHistory()

    private static func job(_ name: String = "fit", _ argument: Int = 0) -> JobSpecification {
        var job = JobSpecification(name: name, kind: .batch, image: .rootFolder(path: "/r"))
        job.command = ["fit", "\(argument)"]
        return job
    }

    private func runs(of job: JobSpecification, by user: UserID = RunHistoryTests.ada) -> Int {
        history.estimator(for: job, of: user).earlierRuns.count
    }

    @Test mutating func `Runs count only for the same job of the same user`() {
        for name in ["fit", "fit-2", "fit[7]"] { history.add(Self.run, of: Self.job(name), by: Self.ada) }
        #expect(runs(of: Self.job()) == 3)
        #expect(runs(of: Self.job("fit-large")) == 0)
        #expect(runs(of: Self.job("fit", 1)) == 0)
        #expect(runs(of: Self.job(), by: UserID(rawValue: "bob")) == 0)
    }

    @Test mutating func `The tasks of an earlier array are not siblings`() {
        for parent in ["a", "a", "a", "b", "b"] {
            history.add(Self.run, of: Self.job(), by: Self.ada, parent: JobID(rawValue: parent))
        }
        let estimator = history.estimator(for: Self.job(), of: Self.ada, parent: JobID(rawValue: "b"))
        #expect(estimator.siblings.count == 2)
        #expect(estimator.earlierRuns.count == 3)
    }

    @Test mutating func `A user keeps the newest runs of the newest jobs`() {
        for _ in 0..<20 { history.add(Self.run, of: Self.job(), by: Self.ada) }
        #expect(runs(of: Self.job()) == RunHistory.runLimit)
        for number in 1...RunHistory.jobLimit { history.add(Self.run, of: Self.job("fit", number), by: Self.ada) }
        #expect(runs(of: Self.job()) == 0)
        #expect(history.count == RunHistory.jobLimit)
    }

    @Test mutating func `Busy users do not displace the runs of others`() {
        history.add(Self.run, of: Self.job(), by: Self.ada)
        for number in 0..<500 {
            let user = UserID(rawValue: "user\(number % 5)")
            let job = Self.job("fit", number)
            for _ in 0..<RunHistory.siblingLimit {
                history.add(Self.run, of: job, by: user, parent: JobID(rawValue: "a"))
            }
        }
        #expect(history.count <= RunHistory.totalLimit)
        #expect(runs(of: Self.job()) == 1)
    }
}
