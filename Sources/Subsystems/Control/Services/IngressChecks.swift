import ClusterState
import ControlMessages
import JobModel
import SwiftProtobuf
import Transport

/// Finds the routes that the ingress nodes cannot serve, and the protections that they have not applied.
///
/// Only each node knows that. Its proxy outlives its agent, and then keeps the routes that it had.
struct IngressChecks: Sendable {
    let ask: ServiceHandlerDependencies.IngressAsker
    let state: ClusterState

    /// Checks the routes of a file, and returns warnings.
    ///
    /// A new TCP route on a port that the proxies use themselves is refused. A converted file only loses that route,
    /// because its author has published the port for a machine of their own.
    func admit(_ file: inout JobSpecification, replacing existing: ServiceView?) async throws -> [String] {
        let routes = file.service?.routes ?? []
        guard routes.contains(where: { $0.host == nil || $0.options.isProtected }) else { return [] }
        let nodes = state.ingressNodes(within: file.allowedSites)
        let answers = await answers(to: Dictionary(uniqueKeysWithValues: nodes.map { ($0.node, []) }))
        var warnings: [String] = []
        for route in routes {
            guard case .tcp(let port, _, _) = route else { continue }
            let users = answers.filter { $0.value.ownPorts.contains(UInt32(clamping: port)) }.keys.sorted()
            let isUsual = [80, 443].contains(port)
            let isConverted = file.project != nil
            // A converted file must not gain the route merely because no node answers.
            let isTaken = answers.isEmpty ? isUsual && isConverted : users.count == answers.count
            let cause = "ingress nodes use port \(port) for HTTP or HTTPS"
            let remedy = "use another port, or a route with `host`"
            if isTaken, existing?.settings.routes.contains(where: { $0.claim == route.claim }) != true {
                guard isConverted else {
                    throw RPCFailure(.conflict, "the \(cause), so they cannot serve a TCP route on it; \(remedy)")
                }
                file.service?.routes.removeAll { $0 == route }
                warnings.append(
                    "port \(port) is not published, because \(cause); `godwit forward` reaches the service now, and "
                        + "for another port or a host name an administrator runs `godwit access ports add` or "
                        + "`godwit access hosts add`"
                )
            } else if !users.isEmpty || isUsual && answers.count < max(1, nodes.count) {
                let example = users.first.map { ", as \($0) does" } ?? ""
                warnings.append("the TCP route is not served where \(cause)\(example); \(remedy)")
            }
        }
        if file.service?.routes.contains(where: \.options.isProtected) == true,
            let silent = nodes.first(where: { answers[$0.node] == nil })
        {
            warnings.append(Self.warning(about: silent.node))
        }
        return warnings
    }

    /// Makes a service or stack unsettled, with a warning, until all of its ingress nodes have applied its protections.
    func confirmed(_ described: WireService) async -> WireService {
        let ids = described.isStack ? described.services.map(\.id) : [described.id]
        var wanted: [NodeID: [String]] = [:]
        for case let service? in ids.map({ state.service(JobID(rawValue: $0)) }) where !service.isRemoving {
            let protections = service.servedRoutes.compactMap { $0.protection(in: service.record.id) }
            guard !protections.isEmpty else { continue }
            for node in state.ingressNodes(within: service.allowedSites) {
                wanted[node.node, default: []] += protections
            }
        }
        let answers = await answers(to: wanted)
        guard let node = wanted.keys.filter({ answers[$0]?.isApplied != true }).min() else { return described }
        var wire = described
        wire.isSettled = false
        wire.protectionWarning = Self.warning(about: node)
        let sentence = "T" + wire.protectionWarning.dropFirst() + "."
        wire.message = wire.message.isEmpty ? sentence : wire.message + " " + sentence
        return wire
    }

    private static func warning(about node: NodeID) -> String {
        "the ingress node \(node) has not confirmed `login` or `allow`, and may still admit everybody whom it admitted "
            + "before; ask an administrator to repair that node (see `godwit status`), or to stop its HAProxy and "
            + "remove it"
    }

    private func answers(to questions: [NodeID: [String]]) async -> [NodeID: WireIngressStatusReply] {
        await withTaskGroup(of: (NodeID, WireIngressStatusReply?).self) { group in
            for (node, protections) in questions where state.node(node)?.state != .lost {
                group.addTask(name: "services.ingress") {
                    (node, await ask(node, .with { $0.protections = protections }))
                }
            }
            var answers: [NodeID: WireIngressStatusReply] = [:]
            for await (node, answer) in group { answers[node] = answer }
            return answers
        }
    }
}
