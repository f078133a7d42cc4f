import ClusterState
import JobModel
import Testing

struct MirroredJobTests {
    /// A mirrored job whose batch job runs on eight cores since second 2.
    private func running(retries: Int = 0) -> Bench {
        var bench = Bench()
        bench.register(1, 2, 3)
        bench.submit(
            Bench.specification {
                $0.extraKeys[JobSpecification.batchScriptKey] = ExtraKey("", version: 10, isPrivate: false)
                ($0.checkpoint.recovery, $0.retries.limit) = (.fail, retries)
            }
        )
        bench.assign(to: 1)
        bench.begin(on: 1)
        report("running", cpus: 8, at: 2, on: &bench)
        bench.started()
        return bench
    }

    @discardableResult
    private func report(_ state: String, cpus: Int, at seconds: Double, on bench: inout Bench) -> Acceptance? {
        var status = MirrorStatus(id: "7", state: state)
        status.cpus = cpus
        let incarnation = bench.job.incarnation
        return bench.apply(
            .flow(.mirror(job: Bench.id(1), incarnation: incarnation, status: status, time: Bench.at(seconds)))
        )
    }

    @Test func itsHoursCountWhileItRuns() {
        let hours = running().state.unchargedCoreHours(onMirrorNode: Bench.nodeID(1), at: Bench.at(1802))
        #expect(abs(hours - 4) < 0.01)
    }

    @Test func itStaysOnALostNodeUntilItIsCancelled() {
        var bench = running(retries: 3)
        bench.lose(1, at: 50)
        #expect(bench.job.state == .running && bench.job.incarnation.rawValue == 1)
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: nil, by: Bench.user, time: Bench.at(60))))
        #expect(bench.job.state == .cancelled)
    }

    @Test func itFailsWithoutARetryWhenItsLostNodeIsRemoved() {
        var bench = running(retries: 3)
        bench.lose(1, at: 50)
        bench.apply(.node(.nodeLeft(NodeDeparture(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(60)))))
        #expect(bench.job.state == .failed)
    }

    @Test(arguments: [
        ("failed", JobState.queued), ("nodeFailure", .queued), ("timeout", .failed), ("cancelled", .failed),
    ])
    func onlyFailuresAreRetried(state: String, next: JobState) {
        var bench = running(retries: 1)
        report(state, cpus: 8, at: 9, on: &bench)
        let incarnation = bench.job.incarnation
        bench.apply(
            .job(
                .exited(
                    job: Bench.id(1),
                    incarnation: incarnation,
                    exit: .exited(code: 1),
                    consumed: nil,
                    time: Bench.at(9)
                )
            )
        )
        #expect(bench.job.state == next)
    }

    @Test func coreHoursCountOnlyWhileItHasAnAllocation() {
        var bench = running()
        let requeued = report("pending", cpus: 0, at: 3602, on: &bench)
        #expect(requeued?.usage.map(\.amounts.cpuHours) == [8])
        #expect(bench.state.openUsage(at: Bench.at(7202)).map(\.amounts.cpuHours) == [0])
    }

    @Test func coreHoursCountAgainstTheBudgetOfThePilotsAtItsSite() {
        var bench = running()
        var pilots = ClassSettings(name: "hpc", site: SiteID(rawValue: "north"))
        (pilots.vcpus, pilots.price, pilots.dayBudget, pilots.timeLimit) = (4, 4, 100, .seconds(3600))
        (pilots.memory, pilots.maximum, pilots.provider, pilots.via) = (.gibibytes(1), 1, "slurm", [Bench.node])
        bench.apply(
            .machine(.setClass(pilots, cluster: ClusterID(rawValue: "c"), draw: "1", by: Bench.user, time: Bench.at(3)))
        )
        report("pending", cpus: 0, at: 3602, on: &bench)
        #expect(bench.state.machines.histories["hpc"]?.spendings.map(\.amount) == [8, 8])
    }

    @Test func containerOperationsAreRefused() {
        var bench = running()
        let (job, time) = (Bench.id(1), Bench.at(5))
        let commands: [Command] = [
            .checkpoint(.requestCheckpoint(job: job, stops: false, by: Bench.user, time: time)),
            .job(.requestResize(Resize(job: job, allocation: .pin(2), by: Bench.user, time: time))),
        ]
        for command in commands { #expect(bench.refusal(command)?.code == .conflict) }
        #expect(!bench.job.mayMigrate(at: time) && !bench.job.canEvictWithCheckpoint(at: time))
    }
}
