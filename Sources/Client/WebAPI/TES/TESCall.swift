import ClusterModel
import ControlMessages
import Digests
import FoundationEssentials
import HTTPServer
import Methods
import NIOHTTP1
import SwiftProtobuf
import Transport
import Waiting

/// Handles one request to the GA4GH Task Execution Service (TES) API; each TES task is stored as a Godwit job.
struct TESCall {
    /// A path below `/ga4gh/tes/v1`, or below the legacy prefix `/v1` that was used before TES 1.0.
    struct Route {
        let isLegacy: Bool
        let parts: [String]

        init?(_ path: [String]) {
            isLegacy = path.first == "v1"
            guard isLegacy || path.starts(with: ["ga4gh", "tes", "v1"]) else { return nil }
            parts = Array(path.dropFirst(isLegacy ? 1 : 3))
        }
    }

    /// A page ends early once this many jobs have been examined or this many bytes written.
    private static let pageLimits = (jobs: 2048, bytes: 8 << 20)
    private static let outputTailBytes = 10 << 10
    private static let outputTailLines: UInt32 = 200
    /// How long a request is retried, for example during an election.
    ///
    /// Workflow engines abort after one failed request.
    private static let retryTimeout = Duration.seconds(30)
    /// The grace period of a cancellation.
    ///
    /// It must be short: the agent replies only when the job has ended, and the py-tes client times out after 10 s.
    private static let graceSeconds = 5.0
    private static let storage: JSON = ["file://", "s3://", "http://", "https://"]

    let route: Route
    let call: APICall

    func respond() async throws -> Response { Response(.ok, try await responseBody() + "\n", type: "application/json") }

    private func responseBody() async throws -> String {
        let parts = try route.parts.map { try decoded($0) }
        switch TESOperation.allCases.first(where: { $0.matches(call.request.method, parts) }) {
        case .serviceInfo: return serviceInfo.text
        case .legacyServiceInfo: return JSON.object(["name": "Godwit", "doc": "", "storage": Self.storage]).text
        case .list: return try await list(TESQuery(call.query))
        case .create: return try await TESTask(id: create()).json
        case .show: return try await json(of: requireJob(parts[1]), TESQuery(call.query).view)
        case .cancel:
            try await cancel(requireJob(String(parts[1].dropLast(":cancel".count))))
            return "{}"
        case nil:
            throw APIError(
                .notFound,
                "TES has GET service-info, GET and POST tasks, GET tasks/ID and POST tasks/ID:cancel"
            )
        }
    }

    private var serviceInfo: JSON {
        let host = call.request.host ?? ""
        return [
            "id": "godwit.tes", "name": "Godwit", "version": "\(productVersion)", "storage": Self.storage,
            "type": ["group": "org.ga4gh", "artifact": "tes", "version": "1.1.0"],
            "organization": [
                "name": .string(host), "url": .string(call.server.settings.address?.text ?? "http://\(host)/"),
            ],
            "tesResources_backend_parameters": .array(TESConversion.Parameter.allCases.map { .string($0.rawValue) }),
        ]
    }

    // MARK: Changes

    private func create() async throws -> String {
        let task = try await TESTask(json: call.wholeBody())
        let keys = call.server.taskKeys
        if let key = try call.idempotencyKey { return try await submit(task, key: key) }
        let request = try RunningDigest.of(text: call.credential.id + task.json)
        let key = await keys.key(for: request, isLegacy: route.isLegacy, now: .now)
        let id = try await submit(task, key: key)
        if !Task.isCancelled { await keys.markConfirmed(key) }
        return id
    }

    private func submit(_ task: TESTask, key: String, marksOptional: Bool = true) async throws -> String {
        let urls = (task.inputs ?? []).compactMap(\.url) + (task.outputs ?? []).map(\.url)
        var secretNames = Set<String>()
        if urls.contains(where: { $0.hasPrefix("s3://") }) {
            secretNames = Set(try await callWithRetries(.secretList, WireSecretListRequest()).secrets.map(\.name))
        }
        let conversion = try TESConversion(task, key: key, secretNames: secretNames, marksOptional: marksOptional)
        var request = WireJobSubmitRequest()
        request.idempotencyKey = key
        request.refuseMissing = true
        request.document.name = "the task"
        request.document.content = Data(conversion.document.utf8)
        // Stay below the agent's 1 MiB limit. The job file contains the task twice: converted, and as an annotation.
        guard request.document.content.count <= 900 << 10 else {
            throw APIError(
                .payloadTooLarge,
                "the task is too large; send directories in place of files, or less content"
            )
        }
        let reason: String
        do {
            let reply = try await callWithRetries(.jobSubmit, request)
            if !reply.id.isEmpty { return reply.id }
            reason = reply.admission.reason
        } catch let failure as RPCFailure
            where marksOptional
            && (failure.reason.code == .upgradeNeeded || failure.problems.contains { $0.path.hasSuffix(".optional") })
        {
            return try await submit(task, key: key, marksOptional: false)
        } catch let failure as RPCFailure where !failure.problems.isEmpty {
            throw APIError(.badRequest, conversion.message(for: failure.problems))
        } catch let failure as RPCFailure where failure.code == .notFound {
            // The task refers to something missing. Return 400, because clients interpret 404 as a wrong API path.
            throw APIError(.badRequest, failure.message)
        } catch let failure as RPCFailure where failure.reason.code == .infeasible {
            // Remove the advice to use --allow-infeasible, because TES has no such option.
            reason = failure.message.replacing(/(, or s| S)ubmit it with --allow-infeasible.*/, with: "")
        }
        throw APIError(.badRequest, reason, code: .infeasible)
    }

    private func cancel(_ job: TESJob) async throws {
        do {
            _ = try await callWithRetries(
                .jobCancel,
                .with {
                    $0.job.nameOrID = job.id
                    $0.graceSeconds = Self.graceSeconds
                }
            )
        } catch let failure as RPCFailure where failure.code == .conflict {
            // A workflow engine may cancel a task that has just ended, which is not an error.
            guard try await requireJob(job.id).hasEnded else { throw failure }
        }
    }

    // MARK: Views

    private func list(_ query: TESQuery) async throws -> String {
        var search = query.search
        var tasks = [JSON]()
        var remaining = Self.pageLimits
        repeat {
            // Fetch no more jobs than fit on the page, so that the search's page token can be returned to the client.
            search.pageSize = UInt32(min(query.pageSize - tasks.count, 32))
            let found = try await callWithRetries(.jobSearch, search)
            for summary in found.jobs {
                guard let job = try await job(summary.id), query.matches(job) else { continue }
                let text = try await json(of: job, query.view)
                tasks.append(.literal(text))
                remaining.bytes -= text.utf8.count
            }
            remaining.jobs -= found.jobs.count
            search.pageToken = found.nextPageToken
        } while !search.pageToken.isEmpty && tasks.count < query.pageSize && remaining.jobs > 0 && remaining.bytes > 0
        var page: [String: JSON] = ["tasks": .array(tasks)]
        if !search.pageToken.isEmpty { page["next_page_token"] = .string(search.pageToken) }
        return JSON.object(page).text
    }

    private func job(_ id: String) async throws -> TESJob? {
        do {
            return TESJob(try await callWithRetries(.jobShow, .with { $0.job.nameOrID = id }))
        } catch let failure as RPCFailure where failure.code == .notFound { return nil }
    }

    private func requireJob(_ id: String) async throws -> TESJob {
        if let job = try await job(id), job.id == id { return job }
        throw APIError(.notFound, "there is no task '\(id.prefix(64))'; use the ID that its submission returned")
    }

    private func json(of job: TESJob, _ view: TESJob.View) async throws -> String {
        var task = job.task(view)
        // If standard output cannot be read, the node is unreachable.
        if view == .full, let count = task.logs?.first?.logs.count, count > 0,
            let output = await outputTails(of: job, count: count, isStandardError: false)
        {
            let errors = await outputTails(of: job, count: count, isStandardError: true)
            for index in 0..<count {
                task.logs?[0].logs[index].stdout = output[index]
                task.logs?[0].logs[index].stderr = errors?[index]
            }
        }
        return try (route.isLegacy ? task.legacy : task).json
    }

    /// The end of each executor's output, or nil if it cannot be read, so that the task's state is still returned.
    private func outputTails(of job: TESJob, count: Int, isStandardError: Bool) async -> [String?]? {
        var request = WireJobLogsRequest()
        var tails = [[UInt8]](repeating: [], count: count)
        var lineCount = 0
        request.job.nameOrID = job.id
        request.tailLines = Self.outputTailLines * UInt32(count)
        request.noStdout = isStandardError
        request.noStderr = !isStandardError
        do {
            try await call.agent.forEach(.jobLogs, request) { reply in
                lineCount += reply.lines.count
                for line in reply.lines {
                    guard let index = job.executor(ofIncarnation: line.incarnation), index < count else { continue }
                    tails[index] += [UInt8](line.text) + (line.isPartial ? [] : [UInt8(ascii: "\n")])
                }
                tails = tails.map { Array($0.suffix(Self.outputTailBytes)) }
            }
        } catch { return nil }
        // The output of executors whose lines were displaced by later ones is unknown, not empty.
        let displaced = lineCount < request.tailLines ? 0 : tails.prefix(while: \.isEmpty).count
        return tails.enumerated().map { $0 < displaced ? nil : String(decoding: $1, as: UTF8.self) }
    }

    /// Calls a method and retries transient failures, which is safe for every call that this API makes.
    private func callWithRetries<Input, Reply>(_ method: Method<Input, Reply>, _ input: Input) async throws -> Reply {
        func isTransient(_ error: any Error) -> Bool {
            guard let failure = error as? RPCFailure else { return false }
            return [.unavailable, .deadlineExceeded].contains(failure.code)
                || failure.reason.code.rawValue == "rateLimited"
        }
        return try await withRetries(.constant(.milliseconds(500)), within: Self.retryTimeout, if: isTransient) {
            try await call.agent.refreshed().call(method, input)
        }
    }
}
