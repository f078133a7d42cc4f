import JobModel
import ClusterState
import Testing

@testable import Placement

extension Bench {
    /// Records a migration from node 1 to node 2 with a given downtime and size.
    fileprivate mutating func movedJob(
        _ number: Int,
        at seconds: Double,
        downtime: Double,
        _ bytes: ByteCount,
        isLazy: Bool = false
    ) {
        runningJob(number, on: 1)
        let job = Self.id(number)
        let order = MigrationOrder(job: job, to: Self.node(2), by: nil, reason: "So.", time: Self.at(seconds))
        let handover = Migration.Handover(
            frozen: Self.at(seconds + 1),
            downtime: .milliseconds(100),
            bytes: bytes,
            isLazy: isLazy
        )
        apply(.migration(.beginMigration(order)))
        apply(.migration(.migrationPrepared(job: job, number: 1, time: Self.at(seconds + 1))))
        apply(.migration(.handOver(job: job, number: 1, handover: handover, time: Self.at(seconds + 1.1))))
        let incarnation = state.job(job)?.incarnation ?? Incarnation(rawValue: 0)
        apply(.job(.started(job: job, incarnation: incarnation, time: Self.at(seconds + 1 + downtime))))
    }

    fileprivate func pause(of number: Int, _ size: ByteCount) -> DowntimeForecast.Prediction {
        let forecast = DowntimeForecast(state.jobs, base: .seconds(1), bytesPerSecond: 100 << 20)
        guard let job = state.job(Self.id(number)) else { preconditionFailure("job \(number) is not there") }
        return forecast.downtime(of: job, size: size)
    }

    fileprivate static var two: Bench {
        var bench = Bench()
        for number in 1...2 { bench.node(number) }
        bench.runningJob(1, on: 1)
        return bench
    }
}

/// Predicting downtime from earlier migrations.
struct DowntimeForecastTests {
    @Test func theDefaultModelAppliesBeforeAnyMigration() {
        let pause = Bench.two.pause(of: 1, .mebibytes(200))
        #expect(abs(pause.duration.inSeconds - 3) < 0.001 && pause.source.isEmpty)
    }

    @Test func aJobsOwnLastMigrationTakesPrecedence() {
        var bench = Bench.two
        bench.movedJob(2, at: 10, downtime: 0.5, .mebibytes(64))
        bench.movedJob(3, at: 20, downtime: 2, .mebibytes(64))
        let same = bench.pause(of: 2, .mebibytes(64))
        #expect(
            same
                == DowntimeForecast.Prediction(duration: .milliseconds(500), source: ", judging by its last migration,")
        )
        let more = bench.pause(of: 2, .mebibytes(1064)).duration
        #expect(more > .seconds(5) && more < .seconds(15), "\(more)")
    }

    @Test func moreSamplesOutweighTheDefaultModel() {
        var bench = Bench.two
        var last = bench.pause(of: 1, .mebibytes(64)).duration
        for number in 2...12 {
            bench.movedJob(number, at: Double(10 * number), downtime: 0.4, .mebibytes(64))
            let pause = bench.pause(of: 1, .mebibytes(64))
            #expect(pause.duration < last)
            #expect(
                pause.source
                    == (number == 2
                        ? ", judging by the only migration so far," : ", judging by the last \(number - 1) migrations,")
            )
            last = pause.duration
        }
        #expect(last > .milliseconds(390) && last < .milliseconds(600), "\(last)")
        // For a job far larger than all samples, the default model dominates.
        let large = bench.pause(of: 1, .gibibytes(1)).duration
        #expect(large > .seconds(5) && large < .seconds(12), "\(large)")
        bench.movedJob(13, at: 200, downtime: 2, .gibibytes(1))
        bench.movedJob(14, at: 210, downtime: 2, .gibibytes(1))
        bench.movedJob(15, at: 220, downtime: 2, .gibibytes(1))
        #expect(bench.pause(of: 1, .gibibytes(1)).duration < .seconds(4))
    }

    @Test func postCopyDowntimeIgnoresSize() {
        var bench = Bench.two
        bench.movedJob(2, at: 10, downtime: 20, .gibibytes(2))
        for (number, seconds) in [(3, 0.3), (4, 0.2), (5, 0.7)] {
            bench.movedJob(number, at: Double(10 * number), downtime: seconds, .mebibytes(1), isLazy: true)
        }
        let pause = bench.pause(of: 1, .gibibytes(64))
        #expect(
            pause
                == DowntimeForecast.Prediction(
                    duration: .milliseconds(300),
                    source: ", judging by the last 3 migrations,"
                )
        )
        // The job's own migration was a full copy, but the latest ones use post-copy.
        #expect(bench.pause(of: 2, .gibibytes(2)).duration == .milliseconds(300))
        #expect(bench.pause(of: 5, .gibibytes(2)).duration == .milliseconds(700))
    }
}
