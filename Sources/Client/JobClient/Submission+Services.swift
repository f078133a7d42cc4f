import ClusterModel
package import ControlMessages
import ForeignJobs
import Methods
import SwiftProtobuf
import Transport

extension Submission {
    /// Applies the file, or only plans it, and passes the reply for each service to `receive`.
    ///
    /// A stack is applied as a whole, and its own reply comes last. Other services are applied in order, up to the
    /// first failure. Running it again is harmless, because an unchanged service gets no new version.
    package func applyServices(
        isPlan: Bool,
        allowInfeasible: Bool,
        receive: (WireServiceApplyReply) throws -> Void
    ) async throws {
        let services: [WireDocument]
        switch try await serviceDocuments(isPlan: isPlan) {
        case .stack(let stack):
            var reply = try await apply(stack: stack, isPlan: isPlan, allowInfeasible: allowInfeasible)
            try reply.parts.forEach(receive)
            reply.parts = []
            return try receive(reply)
        case .separate(let documents): services = documents
        }
        guard conversion.stackName == nil, !prunes else {
            throw SubmissionFailure.usage("--stack and --prune are for a stack, and \(source.name) describes none")
        }
        if !isPlan { try await requireAvailableNames(of: services.dropFirst()) }
        try await applyEach(of: services, attaching: isPlan ? .digests : .content, receive: receive) {
            agent,
            document in
            let request = WireServiceApplyRequest.with {
                $0.document = document
                $0.allowInfeasible = allowInfeasible
            }
            return try await agent.call(isPlan ? .servicePlan : .serviceApply, request)
        }
    }

    private func apply(stack: WireDocument, isPlan: Bool, allowInfeasible: Bool) async throws -> WireServiceApplyReply {
        do {
            return try await perform(with: stack, attaching: isPlan ? .digests : .content) { agent, document in
                let request = WireServiceApplyRequest.with {
                    $0.document = document
                    $0.allowInfeasible = allowInfeasible
                    $0.stack = conversion.stackName ?? ""
                    $0.prune = prunes
                }
                return try await agent.call(isPlan ? .servicePlan : .serviceApply, request)
            }
        } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .infeasible {
            throw SubmissionFailure.infeasible(failure.rpcFailure)
        }
    }

    /// Fails if a service of another project, such as another Compose project, already has one of the names.
    ///
    /// Without this check, the file's first services would be applied and connect to the other project's service.
    private func requireAvailableNames(of services: ArraySlice<WireDocument>) async throws {
        var silent = self
        silent.builds.report = { _ in }
        for service in services {
            do {
                _ = try await silent.perform(with: service, attaching: .digests) { agent, document in
                    try await agent.call(.servicePlan, .with { $0.document = document })
                }
            } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .nameTaken {
                throw failure
            } catch {
                // Applying an earlier service may resolve this error. If not, it is reported when this service is
                // applied.
                continue
            }
        }
    }

    /// Sends each service or function of the file in order, up to the first failure.
    func applyEach<Reply>(
        of services: [WireDocument],
        attaching extent: AttachmentScope,
        receive: (Reply) throws -> Void,
        send: (any AgentConnection, WireDocument) async throws -> Reply
    ) async throws {
        for service in try await withBuiltImages(services, scope: extent) {
            do {
                try receive(await perform(with: service, attaching: extent, send))
            } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .infeasible {
                throw SubmissionFailure.infeasible(failure.rpcFailure)
            }
        }
    }

    /// Builds the images of all services, so that none is applied if a build fails.
    private func withBuiltImages(
        _ services: [WireDocument],
        scope: AttachmentScope
    ) async throws -> [WireDocument] {
        guard scope == .content else { return services }
        do { return try await ImageBuilder(for: self).resolve(services, scope: scope) } catch let failure
            as any AgentFailure
        {
            throw failure.located(in: source)
        }
    }

    private func perform<Reply>(
        with document: WireDocument,
        attaching extent: AttachmentScope,
        _ send: (any AgentConnection, WireDocument) async throws -> Reply
    ) async throws -> Reply {
        var part = self
        part.source = document
        part.conversion = Conversion()
        return try await part.perform(attaching: extent) { attached in
            try await withConnection { try await send($0, attached) }
        }
    }
}
