package import ClusterModel
package import RPCMessages
import SwiftProtobuf

extension Reason {
    /// Reads a reason from its message; nil if it is absent.
    package init?(_ wire: WireReason) {
        guard !wire.code.isEmpty else { return nil }
        self.init(
            Code(rawValue: wire.code),
            node: wire.node.isEmpty ? nil : NodeID(rawValue: wire.node),
            job: wire.job.isEmpty ? nil : JobID(rawValue: wire.job),
            numbers: wire.numbers,
            names: wire.names
        )
    }

    /// The reason as a message.
    package var wire: WireReason {
        WireReason.with { wire in
            wire.code = code.rawValue
            wire.node = node?.rawValue ?? ""
            wire.job = job?.rawValue ?? ""
            wire.numbers = numbers
            wire.names = names
        }
    }
}
