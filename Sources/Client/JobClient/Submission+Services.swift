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
        try await applyEach(attaching: isPlan ? .digests : .content, receive: receive) { agent, document in
            let request = WireServiceApplyRequest.with {
                ($0.document, $0.allowInfeasible) = (document, allowInfeasible)
            }
            return try await agent.call(isPlan ? .servicePlan : .serviceApply, request)
        }
    }

    /// Sends each service or function of the file in order, up to the first failure.
    func applyEach<Reply>(
        attaching extent: Attachments,
        receive: (Reply) throws -> Void,
        send: (any AgentConnection, WireDocument) async throws -> Reply
    ) async throws {
        for document in try await serviceDocuments() {
            var part = self
            (part.source, part.conversion) = (document, Conversion())
            do {
                let reply = try await part.ask(attaching: extent) { document in
                    try await withConnection { try await send($0, document) }
                }
                try receive(reply)
            } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .infeasible {
                throw SubmissionFailure.infeasible(failure.rpcFailure)
            }
        }
    }
}
