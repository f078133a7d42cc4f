import ClusterModel
import ControlMessages
import ForeignJobs
import FoundationEssentials
import HTTPServer
import JobClient
import JobModel
import Methods
import NIOHTTP1
import Reports
import SwiftProtobuf
import Transport
import WebMessages

extension Endpoint {
    static var jobFiles: [Endpoint] {
        [
            jobFile(
                "/jobs",
                "Submit a job",
                [Method.jobSubmit.descriptor, Method.imageFind.descriptor],
                status: .created
            ) {
                file,
                call in
                try await file.submission.submit(
                    allowInfeasible: file.options.allowInfeasible,
                    idempotencyKey: call.idempotencyKey
                )
            }.passingIdempotencyKey(),
            jobFile("/plan", "Plan a job without submitting it", [Method.jobPlan.descriptor]) { file, call in
                try await file.submission.perform(attaching: .digests) { document in
                    try await call.agent.call(.jobPlan, .with { $0.document = document })
                }
            },
            jobFile("/graph", "Show the dependencies in a job file", [Method.jobGraph.descriptor]) { file, call in
                try await file.submission.perform(attaching: .variables) { document in
                    try await call.agent.call(.jobGraph, .with { $0.document = document })
                }
            },
            jobFile("/services", "Create or update services", [Method.serviceApply.descriptor]) { file, _ in
                try await file.applyServices(isPlan: false)
            },
            jobFile("/service-plan", "Plan services without applying them", [Method.servicePlan.descriptor]) {
                file,
                _ in
                try await file.applyServices(isPlan: true)
            },
            Endpoint(
                .POST,
                "/convert",
                "Convert a job file of another system",
                calls: [],
                body: .jobFile,
                output: .file(mediaType: "application/yaml")
            ) { (options: WireJobFileOptions, call) in
                Response(.ok, try await JobFileUpload(options, call).converted(), type: "application/yaml")
            },
        ] + projects
    }

    /// Declares an endpoint whose body is a job file; the conversion's remarks are added to its reply or its error.
    static func jobFile<Reply: Message>(
        _ path: String,
        _ summary: String,
        _ methods: [MethodDescriptor],
        status: HTTPResponseStatus = .ok,
        answer: @escaping @Sendable (JobFileUpload, APICall) async throws -> Reply
    ) -> Endpoint {
        let output = Output.json([Reply.self, WireRemarks.self])
        return Endpoint(.POST, path, summary, calls: methods, body: .jobFile, status: status, output: output) {
            (options: WireJobFileOptions, call) in
            let file = try await JobFileUpload(options, call)
            do {
                let reply = try await answer(file, call)
                var response = try Response.json(reply, WireRemarks.with { $0.remarks = file.remarks })
                if let job = reply as? WireJobSubmitReply {
                    response.headers.add(
                        name: "location",
                        value: "\(call.server.settings.basePath)api/v1/jobs/\(job.id)"
                    )
                }
                return response
            } catch {
                var problem = APIError(error)
                problem.details.remarks = file.remarks
                throw problem
            }
        }
    }
}

/// A job file and its attachments, received in one request.
///
/// The submission sees only these files and an empty environment, so the server's own data cannot leak into a job.
final class JobFileUpload {
    let options: WireJobFileOptions
    private(set) var remarks: [String] = []

    private let source: WireDocument
    private let submitter: SubmitterContext
    private let conversion: Conversion
    private let agent: PooledConnection

    init(_ options: WireJobFileOptions, _ call: APICall) async throws {
        self.options = options
        agent = try call.agent
        let folder = options.folder.isEmpty ? "/upload" : options.folder
        guard folder.hasPrefix("/"), let parts = UploadedFiles.parts(of: folder) else {
            throw APIError(.badRequest, "the parameter folder must be an absolute path without '..'")
        }
        // UTC offsets range over 18 hours in each direction.
        guard (-1080...1080).contains(options.utcOffsetMinutes) else {
            throw APIError(.badRequest, "the parameter utcOffsetMinutes must be between -1080 and 1080")
        }
        var conversion = try Self.conversion(options)
        let files = UploadedFiles(in: call.server.uploadSpace, seenAt: parts)
        let (name, content) = try await Self.receive(call, attachments: files)
        guard !content.isEmpty else {
            throw APIError(.badRequest, "send a job file as the body, or as the part 'file' of a form")
        }
        conversion.file = options.fileName.isEmpty ? name : options.fileName
        var source = WireDocument()
        source.name = conversion.file ?? "the job file"
        source.content = Data(content)
        source.workingDirectory = "/" + parts.joined(separator: "/")
        // 65534 is the Unix user and group `nobody`.
        var submitter = SubmitterContext(
            user: options.unixUser.isEmpty ? "65534:65534" : options.unixUser,
            userName: agent.user ?? "",
            files: files
        )
        submitter.calendar = LocalCalendar { _ in Int(options.utcOffsetMinutes) * 60 }
        self.source = source.normalized
        self.submitter = submitter
        self.conversion = conversion
    }

    private static func conversion(_ options: WireJobFileOptions) throws -> Conversion {
        var conversion = Conversion()
        if !options.image.isEmpty { conversion.image = options.image }
        if !options.stack.isEmpty { conversion.stackName = options.stack }
        conversion.sbatchOptions = options.sbatch
        conversion.qsubOptions = options.qsub
        conversion.arguments = options.argument
        conversion.volumes = try assignments(options.volume, parameter: "volume")
        conversion.acceptedDifferences = try options.accept.flatMap { $0.split(separator: ",") }.map { name in
            if let difference = Difference(rawValue: String(name)) { return difference }
            let names = Difference.allCases.map(\.rawValue).joined(separator: ", ")
            throw APIError(.badRequest, "the parameter accept takes \(names)")
        }
        return conversion
    }

    private static func receive(_ call: APICall, attachments: UploadedFiles) async throws -> (String?, [UInt8]) {
        guard var form = try MultipartParser(call.request.headers) else { return (nil, try await call.wholeBody()) }
        var name: String?
        var content: [UInt8] = []
        var isJobFile = false
        try await form.read(call, limit: call.server.settings.uploadLimitBytes) { event in
            switch event {
            case .part("file", let fileName) where content.isEmpty:
                name = fileName
                isJobFile = true
            case .part("attachment", let fileName?):
                isJobFile = false
                try attachments.beginFile(fileName)
            case .part:
                throw APIError(.badRequest, "a form has one part 'file', and parts 'attachment' with file names")
            case .data(let bytes) where isJobFile:
                content += bytes
                guard content.count <= APICall.bodyLimit else {
                    throw APIError(.payloadTooLarge, "a job file may have at most 1 MiB")
                }
            case .data(let bytes): try attachments.append(bytes)
            }
        }
        return (name, content)
    }

    var submission: Submission {
        var submission = Submission(source, by: submitter, through: agent)
        submission.conversion = conversion
        submission.prunes = options.prune
        submission.builds.mayWait = false
        submission.builds.report = { if case .note(let text) = $0 { self.remarks.append(text) } }
        submission.report = { event in
            switch event {
            case .remarks(let all): self.remarks += all.map { ($0.line > 0 ? "line \($0.line): " : "") + $0.text }
            case .ambiguousDeadline(let text), .warning(let text): self.remarks.append(text)
            default: break
            }
        }
        return submission
    }

    fileprivate func applyServices(isPlan: Bool) async throws -> WireServiceResults {
        var all = WireServiceResults()
        do {
            try await submission.applyServices(isPlan: isPlan, allowInfeasible: options.allowInfeasible) {
                all.results.append($0)
            }
        } catch {
            if !isPlan { remarks += all.results.map { "service \($0.service.name) was applied before the error" } }
            throw error
        }
        return all
    }

    fileprivate func converted() throws -> String {
        let jobs =
            options.asServices
            ? try conversion.printableServices(source, by: submitter)
            : try conversion.printableJob(source, by: submitter).map { [$0] } ?? []
        guard !jobs.isEmpty else {
            throw APIError(
                .unprocessableEntity,
                "this is not a file of another system; Godwit's own need no conversion"
            )
        }
        return jobs.text
    }
}

extension Submission {
    init(_ source: WireDocument, by submitter: SubmitterContext, through agent: PooledConnection) {
        self.init(
            source,
            by: submitter,
            now: { Date().timeIntervalSince1970 },
            sleep: { try await Task.sleep(for: $0) },
            connect: { try await agent.refreshed() }
        )
    }
}

/// Reads the values `NAME=VALUE` of a query parameter.
func assignments(_ texts: [String], parameter: String) throws -> [String: String] {
    try texts.reduce(into: [:]) { all, text in
        guard let equals = text.firstIndex(of: "="), equals != text.startIndex else {
            throw APIError(.badRequest, "write the parameter as \(parameter)=NAME=VALUE")
        }
        all[String(text[..<equals])] = String(text[equals...].dropFirst())
    }
}
