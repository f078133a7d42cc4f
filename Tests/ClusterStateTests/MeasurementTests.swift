import ClusterState
import JobModel
import Testing

struct MeasurementTests {
    private let progress = ReportedProgress(.init(fraction: 0.5, cpuTime: .seconds(8), runTime: .seconds(8)))
    private let peak = PeakUsage(memory: .mebibytes(70), vcpus: 1)

    private func reported(_ progress: ReportedProgress, _ peak: PeakUsage, isUpgraded: Bool = true) -> Bench {
        var bench = Bench.running()
        if isUpgraded { bench.apply(.flow(.raiseToVersion11)) }
        var reading = LedgerReading(job: Bench.id(1), incarnation: bench.job.incarnation, consumed: .seconds(8))
        reading.progress = progress
        reading.peak = peak
        bench.apply(.job(.ledger(readings: [reading], time: Bench.at(10))))
        return bench
    }

    @Test func aLossKeepsThePeaksAndOnlyTheSavedProgress() {
        var unsaved = reported(progress, peak)
        var saved = unsaved
        unsaved.exited(.lost, at: 30)
        #expect(unsaved.job.progress.reported == nil)
        #expect(unsaved.job.resources.peakUsage == peak)
        saved.checkpoint(at: 20, consumed: .seconds(9))
        saved.exited(.lost, at: 30)
        #expect(saved.job.progress.reported == progress)
    }

    @Test func anExitRaisesThePeaks() {
        var bench = reported(progress, peak)
        let exited = JobCommand.exited(
            job: Bench.id(1),
            incarnation: bench.job.incarnation,
            exit: .exited(code: 0),
            consumed: nil,
            time: Bench.at(20),
            peak: PeakUsage(memory: .mebibytes(90))
        )
        bench.apply(.job(exited))
        #expect(bench.job.resources.peakUsage == PeakUsage(memory: .mebibytes(90), vcpus: 1))
    }

    @Test func measurementsAreIgnoredInOlderFormatsAndOutOfRange() {
        var excessive = progress
        excessive.latest.fraction = 2
        for bench in [reported(progress, peak, isUpgraded: false), reported(excessive, PeakUsage(vcpus: 1e300))] {
            #expect(bench.job.progress.reported == nil)
            #expect(bench.job.resources.peakUsage == nil)
        }
    }
}
