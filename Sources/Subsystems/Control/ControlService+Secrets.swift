import JobFile
import JobModel
import ClusterState
import ControlMessages
import Methods
import NIO
import Replication
import Secrets
import SwiftProtobuf
import TLS
import Transport

// Who sees the values of a job's environment, and its private parts.
extension ControlService {
    /// What stands in the place of a value for who may not see it, and when no voter can be asked.
    static let (hiddenValue, sealedValue) = ("(hidden)", "(sealed)")

    /// Only the job's owner and administrators, and never a node.
    static func showsSecrets(of record: JobRecord?, to caller: PeerIdentity) -> Bool {
        guard case .user(_, let user, let right) = caller else { return false }
        return right == .admin || right == .submit && user == record?.submitter
    }

    func sealed(_ submission: Submission) async throws -> Submission {
        try await secrets?.sealed(submission) ?? submission
    }

    func unsealed(_ record: JobRecord) async throws -> JobSpecification {
        try await secrets?.specification(of: record, within: .seconds(2)) ?? record.specification
    }

    /// A job's specification as a caller may see it.
    func specification(of record: JobRecord, for caller: PeerIdentity) async -> JobSpecification {
        guard Self.showsSecrets(of: record, to: caller) else {
            return record.specification.withoutValues(Self.hiddenValue)
        }
        return (try? await unsealed(record))
            ?? record.specification.withoutValues(Self.sealedValue, andParts: record.hasSealedParts)
    }

    /// Refuses a repeated submission with other values, which the state cannot tell when they are sealed.
    func requireSameValues(_ specification: JobSpecification, as job: JobID) async throws {
        guard let record = await replica.state.job(job) else { return }
        let known = try await unsealed(record)
        if known.environment == specification.environment, known.privateParts == specification.privateParts { return }
        throw Refusal(
            .conflict,
            "The idempotency key '\(record.idempotencyKey ?? "")' was used for job '\(specification.name)' with another "
                + "specification. Use a new key for a new job."
        )
    }

    /// Answers `jobShow`, and hides the values that an agent of an older release has put into its answer.
    var showRoute: Route {
        var route = Route(.jobShow, show)
        route.review = { bytes, request in
            let state = await replica.state
            guard !state.sealsParts else { return bytes }
            var reply = try WireJobShowReply(serializedBytes: bytes.readableBytesSpan)
            guard [#""env""#, #""files""#, #""notify""#].contains(where: { reply.specificationJson.contains($0) }),
                !Self.showsSecrets(of: state.job(JobID(rawValue: reply.job.id)), to: request.peer)
            else { return bytes }
            let told =
                state.job(JobID(rawValue: reply.job.id))?.specification
                ?? (try? documents.jobSpecification(Array(reply.specificationJson.utf8), name: "", baseFolder: "/"))
            reply.specificationJson = told?.withoutValues(Self.hiddenValue).document.jsonText ?? "{}"
            return ByteBuffer(message: reply)
        }
        return route
    }
}
