import ClusterModel
package import ControlMessages
import Methods
import SwiftProtobuf
import Transport

extension Submission {
    /// Applies each service of the file in order, or only plans it, and hands over each answer as it comes.
    ///
    /// It stops at the first failure. Running it again is harmless, because an unchanged service gets no new version.
    package func applyServices(
        isPlan: Bool,
        allowInfeasible: Bool,
        receive: (WireServiceApplyReply) throws -> Void
    ) async throws {
        for document in try await serviceDocuments() {
            var part = self
            (part.source, part.conversion) = (document, Conversion())
            do {
                let reply = try await part.ask(attaching: isPlan ? .digests : .content) { document in
                    let request = WireServiceApplyRequest.with {
                        ($0.document, $0.allowInfeasible) = (document, allowInfeasible)
                    }
                    return try await withConnection {
                        try await $0.call(isPlan ? .servicePlan : .serviceApply, request)
                    }
                }
                try receive(reply)
            } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .infeasible {
                throw SubmissionFailure.infeasible(failure.rpcFailure)
            }
        }
    }
}
