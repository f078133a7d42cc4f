package import SubsystemCore
package import JobModel
import ControlMessages
import Methods
import Peers
package import Replication
import SwiftProtobuf
package import Telemetry
import Transport

extension Subsystem {
    /// Lets administrators read this agent's log without a login on its machine.
    package static func nodeLogs(_ lines: RecentLines, of node: NodeID, replica: Replica) -> Subsystem {
        let route = Route(streaming: .nodeLogs) { request, replies in
            // The router forwards requests for other nodes, so any other name here is unknown.
            guard request.node.isEmpty || request.node == node.rawValue else {
                throw RPCFailure.noNode(request.node, await replica.state)
            }
            let last = request.tailLines == 0 ? nil : Int(request.tailLines)
            try await lines.read(last: last, follows: request.follow) { batch in
                try await replies.send(
                    .with {
                        $0.lines = batch.lines
                        $0.missedLines = UInt64(batch.missedCount)
                    }
                )
            }
        }
        return Subsystem("logs", routes: [route])
    }
}
