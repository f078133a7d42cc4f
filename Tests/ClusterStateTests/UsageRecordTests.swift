import JobModel
import Testing

@testable import ClusterState
@testable import JobRules

struct UsageRecordTests {
    /// A job of two vCPUs that runs since second 2.
    private static func running(isVersion10: Bool) -> Bench {
        var bench = Bench.running { $0.resources.cpus = 2 }
        if isVersion10 { bench.apply(.flow(.raiseVersion)) }
        return bench
    }

    private static func reading(_ consumed: Int, at seconds: Double, on bench: inout Bench) -> [UsageRecord] {
        let reading = LedgerReading(job: Bench.id(1), incarnation: bench.job.incarnation, consumed: .seconds(consumed))
        return bench.apply(.job(.ledger(readings: [reading], time: Bench.at(seconds))))?.usage ?? []
    }

    private static func exit(
        _ exit: ContainerExit,
        consumed: Int,
        at seconds: Double,
        on bench: inout Bench
    ) -> [UsageRecord] {
        let command = JobCommand.exited(
            job: Bench.id(1),
            incarnation: bench.job.incarnation,
            exit: exit,
            consumed: .seconds(consumed),
            time: Bench.at(seconds)
        )
        return bench.apply(.job(command))?.usage ?? []
    }

    @Test(arguments: [false, true])
    func `Each part of a long job is counted once`(isVersion10: Bool) {
        var bench = Self.running(isVersion10: isVersion10)
        var records = Self.reading(1800, at: 3602, on: &bench)
        #expect(records.isEmpty && bench.state.openUsage(at: Bench.at(3602)).map(\.amounts.cpuHours) == [2])
        records += Self.reading(3600, at: 86_402, on: &bench)
        #expect(records.count == (isVersion10 ? 1 : 0), "a replica of 0.4.0 could not store the cut")
        records += Self.exit(.exited(code: 0), consumed: 7200, at: 90_002, on: &bench)
        let sum = records.map(\.amounts).reduce(into: UsageAmounts(), +=)
        #expect(sum.cpuHours == 50 && sum.cpuUsedHours == 2 && sum.jobs == 1 && sum.failedJobs == 0)
        #expect(bench.state.openUsage(at: Bench.at(100_000)).isEmpty)
    }

    @Test func `A call of a warm function is a job that holds nothing`() throws {
        var (job, function) = (Self.running(isVersion10: true).job, FunctionSettings())
        function.service = "model"
        job.specification.function = function
        var bench = Self.running(isVersion10: true)
        bench.state.jobTable.replaceJobs(by: [job])
        let record = try #require(Self.exit(.exited(code: 0), consumed: 0, at: 3602, on: &bench).first)
        #expect(record.amounts.cpuHours == 0 && record.amounts.jobs == 1)
    }

    @Test func `Work that was lost is counted, and the wait after it is not`() {
        var bench = Self.running(isVersion10: true)
        var records = Self.exit(.lost, consumed: 1800, at: 3602, on: &bench)
        bench.begin(at: 5000)
        bench.started(at: 5000)
        records += Self.exit(.exited(code: 0), consumed: 900, at: 6800, on: &bench)
        #expect(records.map(\.amounts.cpuHours) == [2, 1] && records.map(\.amounts.cpuUsedHours) == [0.5, 0.25])
        #expect(records.map(\.amounts.jobs) == [0, 1])
    }

    @Test func `A job that fails counts as a missed deadline`() {
        var bench = Bench.running { $0.objective = .cpuTime(amount: .seconds(100), frame: .seconds(1000)) }
        let amounts = Self.exit(.exited(code: 1), consumed: 1, at: 10, on: &bench).first?.amounts
        #expect(amounts?.failedJobs == 1 && amounts?.deadlinesMissed == 1 && amounts?.deadlinesMet == 0)
    }
}
