import Control
import Peers
import ClusterState
import JobModel
import TLS
import Transport

// Finds the functions that the requesting user may see. A hidden function gives the same error as a missing function.
extension ClusterState {
    /// The functions that the user may call, or may see under the privacy setting.
    func functions(for call: RPCCall) -> [JobRecord] {
        guard call.peer.node == nil else { return [] }
        guard call.peer.right != .call else { return jobs(in: .functions).filter { mayCall($0, as: call.user) } }
        let viewer = visibility(for: call.peer.viewer)
        return jobs(in: .functions).filter { viewer.includes($0) || mayCall($0, as: call.user) }
    }

    /// Finds a function by ID, `OWNER/NAME` or name, preferring the user's own.
    func function(_ reference: String, for call: RPCCall) throws -> JobRecord {
        let visible = functions(for: call)
        let found = visible.filter {
            [$0.id.rawValue, $0.specification.name, "\($0.submitter)/\($0.specification.name)"].contains(reference)
        }
        if let function = found.count == 1 ? found.first : found.first(where: { $0.submitter == call.user }) {
            return function
        }
        guard found.isEmpty else {
            let names = found.prefix(5).map { "\($0.submitter)/\(reference)" }.joined(separator: ", ")
            throw RPCFailure(.conflict, "several users have a function '\(reference)'; write one of \(names)")
        }
        let closest = closestText(to: reference, among: visible.map(\.specification.name))
        let advice = "ask its owner if it was shared with you; `godwit function list` shows those that you may use"
        let remedy = closest.map { "did you mean '\($0)'?" } ?? advice
        throw RPCFailure(.notFound, "there is no function \(quoted(reference)); \(remedy)")
    }

    /// Finds a function, and throws unless the user is its owner or an administrator.
    func managedFunction(_ reference: String, for call: RPCCall) throws -> JobRecord {
        let function = try function(reference, for: call)
        guard call.manages(function) else {
            throw RPCFailure(
                .forbidden,
                "function '\(function.specification.name)' belongs to \(function.submitter); ask its owner or an "
                    + "administrator"
            )
        }
        return function
    }
}

extension RPCCall {
    /// Whether the requesting user may call the function.
    func mayCall(_ function: JobRecord, in state: ClusterState) -> Bool {
        peer.right?.satisfies(.call) == true && (manages(function) || state.mayCall(function, as: user))
    }
}
