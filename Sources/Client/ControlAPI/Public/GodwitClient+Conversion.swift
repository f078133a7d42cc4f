import ControlMessages
import ForeignJobs
import FoundationEssentials
import JobClient
import Methods
import SwiftProtobuf
import Transport

extension GodwitClient {
    /// Plans a job as `godwit job plan` does: another system's file is converted, and nothing is uploaded.
    public func plan(
        _ document: JobDocument,
        from submitter: JobSubmitter,
        converting options: JobConversionOptions = .init()
    ) async throws -> JobForecast {
        let (reply, notes) = try await withSubmission(of: document, from: submitter, options) {
            try await $0.perform(attaching: .digests) { document in
                try await control.call(.jobPlan, .with { $0.document = document })
            }
        }
        return JobForecast(reply.admission, node: reply.node, notes: notes)
    }

    /// Submits a job as `godwit job submit` does: another system's file is converted, and local files are uploaded.
    ///
    /// - Parameters:
    ///   - document: A job file of Godwit, Slurm, PBS, Kubernetes, Marathon, Chronos, Nomad or compose.
    ///   - submitter: The user whose environment and files the document refers to.
    ///   - options: The conversion options; valid only for another system's file.
    ///   - allowInfeasible: Accepts the job even if its deadline cannot be met or a required path is missing.
    ///   - idempotencyKey: At most 64 characters; a random one by default.
    /// - Returns: The accepted job, with the conversion notes in its forecast.
    /// - Throws: ``GodwitError``: `conflict` with ``GodwitError/notes`` for differences that were not accepted.
    public func submit(
        _ document: JobDocument,
        from submitter: JobSubmitter,
        converting options: JobConversionOptions = .init(),
        allowInfeasible: Bool = false,
        idempotencyKey: String? = nil
    ) async throws -> SubmittedJob {
        let (reply, notes) = try await withSubmission(of: document, from: submitter, options) {
            try await $0.submit(allowInfeasible: allowInfeasible, idempotencyKey: idempotencyKey)
        }
        return SubmittedJob(reply, notes: notes)
    }

    private func withSubmission<Reply>(
        of document: JobDocument,
        from submitter: JobSubmitter,
        _ options: JobConversionOptions,
        _ body: (Submission) async throws -> Reply
    ) async throws -> (Reply, [JobNote]) {
        var notes: [JobNote] = []
        var submission = Submission(
            document.wire.normalized,
            by: submitter.context,
            now: { Date().timeIntervalSince1970 },
            sleep: { try await Task.sleep(for: $0) },
            connect: { SubmissionConnection(client: control, user: user) }
        )
        submission.conversion = try options.conversion(ofFile: document.file)
        submission.report = { event in
            switch event {
            case .remarks(let remarks): notes += remarks.map(JobNote.init)
            case .ambiguousDeadline(let note), .warning(let note): notes.append(JobNote(Remark(note: note)))
            case .uploading, .uploadEnded: break
            }
        }
        do {
            let reply = try await withPublicErrors {
                do { return try await body(submission) } catch let failure as SubmissionFailure {
                    throw failure.rpcFailure
                }
            }
            return (reply, notes)
        } catch var error as GodwitError {
            error.notes = notes
            throw error
        }
    }
}

extension SubmissionFailure {
    fileprivate var rpcFailure: RPCFailure {
        switch self {
        case .invalidDocument(_, let failure), .infeasible(let failure): return failure
        case .usage(let message): return RPCFailure(.invalid, message, isSafeToRetry: true)
        case .differs(let kind, let differences):
            let names = differences.map(\.rawValue).joined(separator: ", ")
            let message = "the \(kind.rawValue) would behave differently here; change it, or accept \(names)"
            return RPCFailure(.conflict, message, isSafeToRetry: true)
        }
    }
}

/// The client's connection, which stays open after a submission.
private struct SubmissionConnection: BorrowedConnection {
    let client: ControlClient
    let user: String?

    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply {
        try await client.call(method, request)
    }
}
