import ClusterState
import JobModel

extension Command {
    /// Whether all numbers in the command are in a plausible range.
    ///
    /// Every member does arithmetic on a command's numbers, so an overflow would crash them all at the same log entry.
    /// The check uses reflection, so that it covers new commands too.
    var hasPlausibleNumbers: Bool {
        if case .node(.registerNode(let registration)) = self {
            // A node's container limit and disk size are text in its labels, where reflection does not find them.
            let record = NodeRecord(registration)
            guard (0...1_000_000).contains(record.containerLimit), (0...1 << 55).contains(record.disk?.rawValue ?? 0)
            else { return false }
        }
        return Self.isWellFormed(self)
    }

    private static func isWellFormed(_ value: Any) -> Bool {
        switch value {
        case let time as Timestamp: (0...1 << 62).contains(time.rawValue)
        case let length as Duration: (.seconds(-4e9) ... .seconds(4e9)).contains(length)
        case let size as ByteCount: (0...1 << 45).contains(size.rawValue)
        case let vcpus as VCPUCount: (0...65_536).contains(vcpus.rawValue)
        case let number as Double: abs(number) <= 1e15
        case let number as Int: number.magnitude <= 1 << 45
        case let number as Int64: number.magnitude <= 1 << 45
        default: Mirror(reflecting: value).children.allSatisfy { isWellFormed($0.value) }
        }
    }
}
