import AgentMessages
import ClusterState
import ControlMessages
import JobModel
import Transport

/// The destination of a forwarded connection.
enum PortTarget: Sendable, Equatable {
    case job(JobID, port: UInt16)
    case address(IPv4Address, port: UInt16)
    /// A command in a job's main container or in an extra one; an empty one means the job's own program.
    case command(JobID, [String], container: String?)

    /// The target's job; nil for an address.
    var job: JobID? {
        switch self {
        case .job(let id, _), .command(let id, _, _): id
        case .address: nil
        }
    }

    /// Reads the fields of a request; throws `RPCFailure`.
    init(_ request: WirePortPassRequest) throws {
        let job = request.jobID
        let address = request.address
        let port = request.port
        guard request.command.isEmpty, !request.isOwn else {
            guard request.command.reduce(0, { $0 + $1.utf8.count + 1 }) <= 128 << 10 else {
                throw RPCFailure(.invalid, "the command exceeds 128 KiB; pass large data on its standard input")
            }
            let container = request.container.isEmpty ? nil : request.container
            self = .command(JobID(rawValue: job), request.command, container: container)
            return
        }
        guard let port = UInt16(exactly: port), port > 0, job.isEmpty != address.isEmpty else {
            throw RPCFailure(.invalid, "name a job or an address, and a port from 1 to 65535")
        }
        guard job.isEmpty else {
            self = .job(JobID(rawValue: job), port: port)
            return
        }
        guard let address = IPv4Address(address), address.isUnicastHost || address.bytes[0] == 127 else {
            throw RPCFailure(.invalid, "write the IPv4 address of one machine, such as 10.1.2.3")
        }
        self = .address(address, port: port)
    }

    /// Returns why a node may not connect to this target now; nil if it may.
    func denial(from node: NodeID, isForAdmin: Bool, in state: ClusterState) -> RPCFailure? {
        switch self {
        case .job(let id, _), .command(let id, _, _):
            // Refuse a workspace that is stopping or migrating, because open connections would delay its checkpoint.
            if let job = state.job(id), job.specification.isWorkspace,
                job.instance?.retirement != nil || job.state.isFinal || job.state == .migrating
            {
                return RPCFailure(
                    .notFound,
                    "the workspace is asleep or migrating; `godwit workspace open` waits until it runs"
                )
            }
            // A job that has just ended on this node is allowed too, because its last output may still be in transit.
            if state.job(id)?.node == node { return nil }
            return RPCFailure(.notFound, "the job is not on node \(node) any more; connect again")
        case .address(let address, let port):
            if isForAdmin
                || state.access.allowedAddresses.contains(where: { $0.covers(address, port: port, from: node) })
            {
                return nil
            }
            return RPCFailure(
                .forbidden,
                "forwarding to an address that is not open needs the admin role; an administrator opens it with "
                    + "`godwit access addresses add \(address):\(port) --node \(node)`"
            )
        }
    }
}
