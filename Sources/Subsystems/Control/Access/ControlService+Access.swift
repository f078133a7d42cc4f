import JobModel
import ClusterState
import ControlMessages
import Jobs
import Replication
import TLS
import Transport

// Where what administrators allow meets the other methods.
extension ControlService {
    /// Refuses a job that the caller may not run; returns the account that it is bound to, if any.
    ///
    /// `owner` is whose job it is, if that may be another than the caller.
    func admit(_ specification: JobSpecification, of owner: UserID? = nil, _ call: RPCCall) async throws -> Account? {
        let owner = owner ?? user(call)
        if let path = specification.lackingEnclosure {
            throw RPCFailure(
                .invalid,
                "\(path) of the submitting machine was not sent; submit the job with godwit \(productVersion) or newer"
            )
        }
        if let lack = await replica.state.secrets.lack(of: specification, owner: owner) {
            throw RPCFailure(.conflict, "job '\(specification.name)': \(lack)")
        }
        if let refusal = await replica.state.refusal(ofCapabilitiesOf: specification, alone: controller.settings.labels)
        {
            throw RPCFailure(.forbidden, refusal)
        }
        if let notify = specification.notify {
            for case let refusal? in notify.ways.map({ notifyRules.refusal(of: notify, by: $0) }) {
                throw RPCFailure(.forbidden, "job '\(specification.name)': \(refusal)")
            }
        }
        // Root among the node's own files could read the agent's keys.
        if call.peer.right == .admin, !specification.runsOnNodeFiles { return nil }
        do { return try await replica.state.access.admit(specification, of: owner) } catch {
            throw RPCFailure(.forbidden, "\(error)")
        }
    }

    /// Refuses the import of a checkpoint to a caller who may not run whatever it holds.
    func admitImport(_ call: RPCCall) async throws {
        if call.peer.right == .admin { return }
        do { try await replica.state.access.admitImport(by: user(call)) } catch {
            throw RPCFailure(.forbidden, "\(error)")
        }
    }

    /// What `godwit status` says of open gates, and of voters that are none by the administrators' list.
    static func warnings(_ state: ClusterState, voters: [String]) -> [String] {
        var lines: [String] = []
        let open = AccessGate.allCases.filter { !state.access.isClosed($0) }.map { gate in
            switch gate {
            case .unsignedActs: "Any agent can act in a user's name."
            case .paths: "Whoever may submit jobs can be root on the nodes."
            }
        }
        if !open.isEmpty {
            let when = state.objection(toVersion: 8) == nil ? "" : " once all nodes are upgraded"
            lines.append(open.joined(separator: " ") + " An administrator ends that with `godwit access close`\(when).")
        }
        for voter in voters where !state.access.mayVote(NodeID(rawValue: voter)) {
            lines.append(
                "Node \(voter) may not vote, and does until allowed nodes have taken over. If that lasts, start "
                    + "their agents or name others with `godwit access voters`."
            )
        }
        return lines
    }
}
