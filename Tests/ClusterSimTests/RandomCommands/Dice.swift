import ClusterModel

/// The random choices of one run.
final class Dice {
    private var generator: SeededGenerator
    /// One in this many values is extreme; if all were, hardly any job would fit on a node.
    private var extremeOdds = 1

    init(seed: UInt64) {
        generator = SeededGenerator(seed: seed)
        extremeOdds = pick([2, 5, 20])
    }

    func below(_ bound: Int) -> Int { Int(generator.next() % UInt64(bound)) }
    func oneIn(_ odds: Int) -> Bool { below(odds) == 0 }
    func pick<Value>(_ values: [Value]) -> Value { values[below(values.count)] }
    func pickIfAny<Value>(_ values: [Value]) -> Value? { values.isEmpty ? nil : pick(values) }

    func value<Value>(_ usual: Value, or extremes: Value...) -> Value { oneIn(extremeOdds) ? pick(extremes) : usual }

    /// Fills in a pattern: `<a|b>` is either text, and `<a!b|c>` is usually `a` and sometimes an extreme.
    func expand(_ pattern: String) -> String {
        pattern.split { $0 == "<" || $0 == ">" }.map { part in
            let groups = part.split(separator: "!", omittingEmptySubsequences: false)
            let group = value(groups[0], or: groups[groups.count - 1])
            return pick(group.split(separator: "|", omittingEmptySubsequences: false))
        }.joined()
    }

    // There are few names of each kind, so that commands refer to the same things.
    var user: UserID { UserID(rawValue: pick(["ada", "ada", "bob"])) }
    var site: SiteID { SiteID(rawValue: pick(["north", "north", "south"])) }
    var name: String { pick(["a", "a", "b"]) }
    var digest: String { String(repeating: String(16 + below(240), radix: 16), count: 32) }

    /// The command line accepts less than 1e9 seconds, and the state machine mostly up to ten years.
    var duration: Duration { .seconds(value(1 + below(120), or: 0, 1, 3650 * 86400, 999_999_999)) }
    var bytes: ByteCount { value(.mebibytes(64), or: .zero, .mebibytes(1), .bytes(1 << 60), .bytes(.max)) }
    var vcpus: VCPUCount { value(2, or: 0.01, 4096) }
    var priority: Int { value(0, or: -1000, 1000) }
}
