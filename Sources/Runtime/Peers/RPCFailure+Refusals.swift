import ClusterModel
package import ClusterState
import Replication
import Storage
package import Transport
import Waiting

extension RPCFailure {
    /// Says that there is no such node, and which one was probably meant.
    package static func noNode(_ name: String, _ state: ClusterState) -> RPCFailure {
        let closest = closestText(to: name, among: state.nodes.filter { $0.state != .left }.map(\.node.rawValue))
        let remedy = closest.map { "did you mean '\($0)'?" } ?? "`godwit node list` shows every node"
        return RPCFailure(.notFound, "there is no node '\(name)'; \(remedy)")
    }

    /// Converts a command's refusal to an RPC failure.
    package init(_ refusal: Refusal) {
        let code: Code =
            switch refusal.code {
            case .notFound: .notFound
            case .conflict where refusal.reason?.code == .datasetDenied: .forbidden
            case .conflict, .stale: .conflict
            case .invalid: .invalid
            case .exhausted: .exhausted
            }
        self.init(code, refusal.message, reason: refusal.reason)
    }

    /// Converts an expected error to an RPC failure; nil for an unexpected one.
    package init?(refusing error: any Error) {
        switch error {
        case let failure as RPCFailure: self = failure
        case let refusal as Refusal: self.init(refusal)
        case let error as MissingKeyError: self.init(.notFound, error.description)
        case let error as ReplicationError: self.init(.unavailable, "\(error)")
        case let error as StorageError:
            self.init(
                error.code == .full ? .exhausted : .unavailable,
                "the change was not made, nothing is lost: \(error)"
            )
        case let error as TooManyWaiters: self.init(.unavailable, "the change was not made, nothing is lost: \(error)")
        default: return nil
        }
    }
}
