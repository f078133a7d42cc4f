import ClusterModel
import ControlMessages
package import FunctionMessages
import Methods
import SwiftProtobuf
import Transport

extension Submission {
    /// Applies or plans each function of the file in order, and passes each reply to `receive`.
    ///
    /// It stops at the first failure. Running it again is harmless, because an unchanged function stays as it is.
    package func applyFunctions(
        isPlan: Bool,
        allowInfeasible: Bool,
        receive: (WireFunctionApplyReply) throws -> Void
    ) async throws {
        guard case .separate(let functions) = try await serviceDocuments(isPlan: isPlan) else {
            throw SubmissionFailure.usage("\(source.name) describes a stack; use 'godwit service apply'")
        }
        let scope: AttachmentScope = isPlan ? .digests : .content
        try await applyEach(of: functions, attaching: scope, receive: receive) { agent, document in
            try await agent.call(
                isPlan ? .functionPlan : .functionApply,
                .with {
                    $0.document = document
                    $0.allowInfeasible = allowInfeasible
                }
            )
        }
    }

    /// Uploads files of the submitter, and calls a function with them and the request's own inputs.
    ///
    /// After a leader change, the upload and the request are retried. The idempotency key prevents a duplicate call.
    package func call(_ request: WireFunctionCallRequest, with paths: [String]) async throws -> WireFunctionCallReply {
        var request = request
        var uploads = [Upload]()
        if request.idempotencyKey.isEmpty {
            request.idempotencyKey = String(UInt128.random(in: .min ... .max), radix: 16)
        }
        for path in paths {
            guard submitter.files.status(path)?.kind == .file else {
                throw RPCFailure.local("there is no file \(path); to send a folder, pack it into an archive")
            }
            var upload = Upload(path: path, form: .file, files: submitter.files)
            try await whileHashing(path) { try await upload.computeDigest() }
            uploads.append(upload)
            request.inputs.append(
                .with {
                    $0.name = String(path.split(separator: "/").last ?? "")
                    $0.sha256 = upload.digest
                }
            )
        }
        var attempts = 0
        while true {
            for upload in uploads { try await upload.send(for: self) }
            var wasConnected = false
            do {
                return try await withConnection {
                    wasConnected = true
                    return try await $0.call(.functionCall, request)
                }
            } catch let error as any AgentFailure {
                attempts += 1
                let failure = error.rpcFailure
                guard attempts < 4,
                    failure.code == .unavailable && wasConnected || failure.reason.code == .uploadMissing
                else { throw error }
                try await sleep(.seconds(attempts - 1))
            }
        }
    }
}
