import ClusterModel
import ControlMessages
import FoundationEssentials
import HTTPClient
import Reports

/// A job that was submitted through the GA4GH Task Execution Service (TES) API, as the caller may see it.
struct TESJob {
    enum View: String, CaseIterable {
        case minimal = "MINIMAL"
        case basic = "BASIC"
        case full = "FULL"
    }

    /// The parts of the job's specification that TES needs.
    ///
    /// The agent redacts private values unless the caller may see them.
    private struct Specification: Decodable {
        struct File: Decodable {
            var to: String
            var text: String?
        }

        struct Step: Decodable {
            var env: [String: String]?
        }

        var annotation: String?
        var steps: [Step]?
        var env: [String: String]?
        var files: [File]?
    }

    /// The task as submitted, without private values.
    let submittedTask: TESTask
    private let reply: WireJobShowReply
    private let specification: Specification

    /// Returns nil if the job was not submitted through TES.
    init?(_ reply: WireJobShowReply) {
        guard
            let specification = try? JSONDecoder().decode(Specification.self, from: Data(reply.specificationJson.utf8)),
            let annotation = specification.annotation, annotation.hasPrefix(TESConversion.annotationPrefix),
            let task = try? TESTask(json: Array(annotation.utf8.dropFirst(TESConversion.annotationPrefix.count))),
            task.executors?.count == max(1, specification.steps?.count ?? 1)
        else { return nil }
        self.reply = reply
        self.specification = specification
        submittedTask = task
    }

    var id: String { reply.job.id }
    var hasEnded: Bool { reply.job.endedUnixSeconds > 0 }
    var hasSeveralExecutors: Bool { specification.steps != nil }

    /// The position of the executor that a container ran; nil for a container of an earlier attempt.
    func executor(ofIncarnation incarnation: UInt32) -> Int? {
        hasSeveralExecutors ? reply.steps.lastIndex { $0.firstIncarnation <= incarnation } : 0
    }

    var state: TESTask.State {
        switch reply.job.state {
        case "completed": return .complete
        case "cancelled": return .canceled
        case "failed":
            guard let exitCode, exitCode != 0, reply.job.stateReason.code != "resultInDoubt" else {
                return .systemError
            }
            let executor = submittedTask.executors?.prefix(max(1, reply.steps.count)).last
            guard executor?.ignoreError == true else { return .executorError }
            // A step's ignored error does not fail its job, so something else has.
            if hasSeveralExecutors { return .systemError }
            return (submittedTask.outputs ?? []).isEmpty || stagedOutput != nil ? .complete : .systemError
        case "queued" where reply.job.startedUnixSeconds == 0: return .queued
        case "starting" where reply.job.startedUnixSeconds == 0: return .initializing
        default: return .running
        }
    }

    /// The program's exit code, or nil if the job has not ended or ended without an exit status.
    private var exitCode: Int? {
        guard hasEnded else { return nil }
        let numbers = reply.exitReason.numbers
        return (numbers["exitCode"] ?? numbers["signal"].map { $0 + 128 }).flatMap { Int(exactly: $0) }
    }

    private var stagedOutput: WireDecision? { reply.recentDecisions.last { $0.reason.code == "outputStaged" } }

    /// The task in the requested view, without the executor's output, which needs a separate request.
    func task(_ view: View) -> TESTask {
        guard view != .minimal else { return TESTask(id: id, state: state) }
        var task = submittedTask
        task.id = id
        task.state = state
        task.creationTime = Self.time(reply.job.submittedUnixSeconds)
        let environments = specification.steps?.map(\.env) ?? [specification.env]
        for (index, environment) in environments.enumerated() { task.executors?[index].env = environment }
        task.logs = [log]
        guard view == .full else { return task }
        let history = reply.recentDecisions.map(\.sentence)
        let currentMessages = (reply.job.warnings + [reply.job.waitsFor]).filter {
            !$0.isEmpty && !history.contains($0)
        }
        task.logs?[0].systemLogs = (submittedTask.logs?.first?.systemLogs ?? []) + history + currentMessages
        let texts = Dictionary((specification.files ?? []).map { ($0.to, $0.text ?? "") }) { $1 }
        for (index, input) in (submittedTask.inputs ?? []).enumerated() where input.url == nil {
            task.inputs?[index].content = texts[absolute(input.path, from: "/")]
        }
        return task
    }

    /// A single log for all attempts of the job, because clients read the exit code from the first log.
    private var log: TESTask.Log {
        let start = Self.time(reply.job.startedUnixSeconds)
        let end = Self.time(reply.job.endedUnixSeconds)
        var log = TESTask.Log(startTime: start, endTime: end)
        log.metadata = ["job": reply.job.name, "node": reply.job.node].filter { !$0.value.isEmpty }
        log.logs = zip(reply.steps, reply.steps.dropFirst()).map { step, next in
            TESTask.ExecutorLog(
                startTime: Self.time(max(step.beganUnixSeconds, reply.job.startedUnixSeconds)),
                endTime: Self.time(next.beganUnixSeconds),
                exitCode: Int(step.exitCode)
            )
        }
        if let exitCode {
            let lastStart = log.logs.last?.endTime ?? start
            log.logs.append(TESTask.ExecutorLog(startTime: lastStart, endTime: end, exitCode: exitCode))
        }
        guard let files = stagedOutput?.reason else { return log }
        let hasFileURLs = (submittedTask.outputs ?? []).contains { $0.url.hasPrefix("file:") }
        log.outputs = files.names.sorted { $0.key < $1.key }.map { place, path in
            var url = place
            if hasFileURLs, place.hasPrefix("/") { url = "file://" + percentEncoded(place).replacing("%2F", with: "/") }
            return TESTask.OutputLog(
                url: url,
                path: path,
                sizeBytes: "\(Int64(exactly: files.numbers[place] ?? 0) ?? 0)"
            )
        }
        return log
    }

    private static func time(_ seconds: Double) -> String? {
        seconds > 0 ? Timestamp(seconds: seconds).secondsText : nil
    }
}
