import ControlMessages
import JobClient
import JobModel
import Reports
import SwiftProtobuf

/// Shows the builds of a submission on standard error.
struct BuildFollower {
    let options: ClusterOptions
    let context: CommandContext

    /// Makes a submission report to this follower.
    func attach(to builds: inout BuildFrontEnd) {
        let display = TransferDisplay(options, in: context)
        builds.cacheFolder = context.uploadCacheFolder
        builds.report = { event in
            switch event {
            case .transfer(let transfer): display.show(transfer)
            case .note(let text): context.diagnostics.write("godwit: \(oneLine(text))\n")
            case .awaited: break
            }
        }
        builds.follow = { build in
            context.onInterrupt("godwit: job \(build.name) keeps building; repeat this command to go on\n")
            defer { context.onInterrupt("") }
            _ = try await follow(build)
        }
    }

    /// Prints a build's output until it has ended, and returns its last state.
    func follow(_ build: WireImageBuildJob) async throws -> WireJobSummary {
        try await waitForStart(build.job, build.name)
        // Standard output is left to the command's result.
        var redirected = context
        redirected.output = context.diagnostics
        let reader = LogReader(request: .with { $0.follow = true }, options: options.printing(.table), isJobKnown: true)
        try await reader.print(build.job, in: redirected)
        let ended = try await JobFollower(options: options).wait(for: build.job, in: context) { $0.hasEnded }
        JobFollower.warn(of: ended, in: context)
        return ended
    }

    /// Waits while a job is queued, and says why if that takes more than a moment.
    func waitForStart(_ id: String, _ name: String) async throws {
        let begin = context.now()
        var isExplained = false
        _ = try await JobFollower(options: options).wait(for: id, in: context) { job in
            guard job.state == JobState.queued.rawValue else { return true }
            let explanation = job.waitsFor.isEmpty ? job.message : job.waitsFor
            if !isExplained, !explanation.isEmpty, context.now() - begin > 1 {
                isExplained = true
                let reason = context.calendar.localized(oneLine(explanation))
                context.diagnostics.write("godwit: \(printable(name)) waits: \(reason)\n")
            }
            return false
        }
    }
}
