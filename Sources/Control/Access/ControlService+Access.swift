import ClusterModel
import ClusterState
import ControlMessages
import Jobs
import Replication
import TLS
import Transport

// Where what administrators allow meets the other methods.
extension ControlService {
    /// Refuses a job that the caller may not run; returns the account that it is bound to, if any.
    func admit(_ specification: JobSpecification, _ call: RPCCall) async throws -> Account? {
        if let refusal = await replica.state.refusal(ofCapabilitiesOf: specification, alone: controller.settings.labels)
        {
            throw RPCFailure(.forbidden, refusal)
        }
        if let notify = specification.notify {
            for case let refusal? in notify.ways.map({ notifyRules.refusal(of: notify, by: $0) }) {
                throw RPCFailure(.forbidden, "job '\(specification.name)': \(refusal)")
            }
        }
        if call.peer.right == .admin { return nil }
        do { return try await replica.state.access.admit(specification, of: user(call)) } catch {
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
