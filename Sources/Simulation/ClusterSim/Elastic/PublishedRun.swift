import Elasticity

/// An autoscaling experiment from a paper, whose trace and classes are in `integration/fixtures/traces`.
package struct PublishedRun: Sendable {
    /// The base name of the fixture files.
    package var name: String
    /// The result that the paper reports.
    package var result: String
    /// The policy closest to the paper's.
    package var policy: ScalingPolicy
    /// Changes to the class table, each of which gets its own replay.
    package var variants: [String] = []

    /// The experiments: data analytics on Mesos, medical imaging, audio on a hybrid cluster, and serverless inference.
    package static let all = [
        PublishedRun(name: "data-analytics-20-jobs", result: "longest queue 1", policy: .reactive),
        PublishedRun(
            name: "medical-imaging-40-jobs",
            result: "longest queue 10, all done after about 2 h",
            policy: .serial,
            variants: ["large.spare=1", "large.maximum=3"]
        ),
        PublishedRun(
            name: "hybrid-audio-3676-jobs",
            result: "all done after 5 h 20 min, 66 % of the paid time with a job",
            policy: .serial
        ),
        PublishedRun(
            name: "inference-10-images",
            result: "all done after 386 s with OSCAR, and after 297 s with AWS Batch",
            policy: .reactive
        ),
    ]

    /// Replays with the paper's policy, then with Godwit's policy and default idle timeouts, and then with each
    /// variant.
    package func replay(_ trace: JobTrace, _ table: ClassTable) throws(TableProblem) -> [(String, ReplayReport)] {
        var runs = [(policy.rawValue, try ElasticReplay(trace, classes: table.classes(), policy: policy).run())]
        for variant in [nil] + variants {
            var table = table
            try table.set("*.idle=")
            if let variant { try table.set(variant) }
            runs.append((variant ?? "godwit", try ElasticReplay(trace, classes: table.classes()).run()))
        }
        return runs
    }

    /// A lower bound on the makespan, with all machines started at once and kept busy; nil if the trace has submission
    /// times.
    package static func earliestEnd(of trace: JobTrace, on classes: [SimulatedClass]) -> Double? {
        guard trace.jobs.allSatisfy({ $0.submitted == nil }) else { return nil }
        var seconds = trace.jobs.reduce(0) { $0 + $1.runSeconds }
        var count = 0.0
        for simulated in classes {
            let settings = simulated.settings
            let booted = settings.maximum - max(simulated.initialCount, settings.minimum)
            seconds += Double(booted) * ((settings.wakeSeconds ?? settings.bootSeconds) - simulated.bootJitter)
            seconds += Double(settings.maximum) * trace.setupSeconds
            count += Double(settings.maximum)
        }
        return seconds / count + trace.jobs.reduce(0) { $0 + ($1.blockDelay ?? 0) }
    }
}
