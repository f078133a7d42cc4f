import ControlAPI
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport

/// Connections to an agent, over which jobs are submitted and watched.
protocol JobDriver: Sendable {
    var setup: ClusterSetup { get }
    /// Of the user who owns the jobs.
    var client: ControlClient { get }
    /// Also does the polling, which would use up the user's request rate.
    var administrator: ControlClient { get }
}

/// Connections to any agent of a cluster.
struct AgentConnection: JobDriver {
    let setup: ClusterSetup
    let client: ControlClient
    let administrator: ControlClient
}

extension JobDriver {
    var context: BenchmarkContext { setup.context }

    func close() async {
        await client.close()
        await administrator.close()
    }

    /// Enables the cluster network, and uploads the image.
    func prepareForJobs() async throws {
        try await setup.administer("network enable")
        try await uploadImage()
    }

    func uploadImage() async throws {
        let bytes = try FileSystem.read(setup.image.path, limit: 16 << 20)
        var request = WireFileUploadRequest()
        request.sha256 = setup.image.sha256
        request.sizeBytes = UInt64(bytes.count)
        let call = client.exchange(.fileUpload, request)
        defer { call.cancel() }
        for try await reply in call.replies where !reply.isComplete {
            for start in stride(from: 0, to: bytes.count, by: 1 << 16) {
                try await call.send(.with { $0.data = Data(bytes[start...].prefix(1 << 16)) })
            }
            call.finish()
        }
    }

    /// The file of a job that runs the benchmark's program.
    func document(_ name: String, _ words: [String], more: String = "") -> String {
        "name: \(name)\nimage: {rootfsArchive: \(setup.image.path)}\ncommand: \(["/bench"] + words)\n\(more)\n"
    }

    /// Submits such a job and returns its ID.
    func submit(_ name: String, _ words: [String], more: String = "") async throws -> String {
        var request = WireJobSubmitRequest()
        request.document.name = "\(name).yaml"
        request.document.workingDirectory = "/"
        request.document.content = Data(document(name, words, more: more).utf8)
        request.document.enclosures = [setup.image]
        request.allowInfeasible = true
        return try await client.call(.jobSubmit, request).id
    }

    func summary(_ job: String) async throws -> WireJobSummary {
        var request = WireJobShowRequest()
        request.job.nameOrID = job
        return try await administrator.call(.jobShow, request).job
    }

    /// Waits until a job's container runs.
    func waitForStart(of job: String) async throws -> WireJobSummary {
        try await context.eventually("the start of job \(job)") {
            let shown = try await summary(job)
            guard shown.endedUnixSeconds == 0 else {
                throw BenchmarkFailure("job \(shown.name) ended as \(shown.state): \(shown.message)")
            }
            return shown.startedUnixSeconds > 0 && shown.state == "running" ? shown : nil
        }
    }

    /// Ends a job and waits until it has ended.
    func cancel(_ job: String) async throws {
        var request = WireJobCancelRequest()
        request.job.nameOrID = job
        request.graceSeconds = 1
        _ = try await client.call(.jobCancel, request)
    }

    /// Takes a checkpoint of a job, which runs on.
    func checkpoint(_ job: String) async throws -> WireCheckpoint {
        var request = WireJobCheckpointRequest()
        request.job.nameOrID = job
        return try await client.call(.jobCheckpoint, request).checkpoint
    }

    /// Stops a job at a checkpoint and restarts it from the store; returns the seconds from the request to restore it
    /// until it ran.
    func restart(_ job: String) async throws -> Double {
        var stop = WireJobCheckpointRequest()
        stop.job.nameOrID = job
        stop.stop = true
        _ = try await client.call(.jobCheckpoint, stop)
        var request = WireJobRestoreRequest()
        request.job.nameOrID = job
        let asked = Gap.now
        _ = try await client.call(.jobRestore, request)
        return try await gap("our restart", of: job, after: asked).end - asked
    }

    /// The longest time that a job's container stood still and that ended after a moment.
    func gap(_ what: String, of job: String, after moment: Double) async throws -> Gap {
        try await Gap.longest(what, after: moment, context) { try await output(of: job) }
    }

    /// All lines of a job's standard output.
    func output(of job: String) async throws -> [String] {
        var request = WireJobLogsRequest()
        request.job.nameOrID = job
        var lines: [String] = []
        for try await message in administrator.stream(.jobLogs, request) {
            lines += message.lines.map { String(decoding: $0.text, as: UTF8.self) }
        }
        return lines
    }
}
