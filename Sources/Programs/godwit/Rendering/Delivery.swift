import ControlMessages
import Reports

extension FieldList {
    /// Adds the branch that a service or function follows, and what has become of its newest commit.
    mutating func add(_ delivery: WireDelivery) {
        guard !delivery.source.isEmpty else { return }
        add("follows", delivery.source)
        add("commit", oneLine(delivery.message), delivery.state == "failed" ? .bad : .plain)
        add("problem", oneLine(delivery.error), .bad)
    }
}

extension WireDelivery {
    /// Why the branch's newest commit is not delivered; empty if it is, or if no branch is followed.
    var notes: [String] { [state == "delivered" ? "" : message, error].filter { !$0.isEmpty } }
}
