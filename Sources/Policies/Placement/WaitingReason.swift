import JobModel
import ClusterState

/// Why a job waits, in words and with the numbers that decide.
extension Placement {
    /// Why no node can take a job.
    ///
    /// Where nothing but room is missing, the node that comes closest is named with what it has; else the nodes are
    /// counted by reason.
    static func obstacles(to job: PlacementCandidate, among nodes: [NodeView]) -> String {
        guard !nodes.isEmpty else { return "Waits for a node: the cluster has none yet." }
        var found = nodes.compactMap { node in
            UnschedulableReason.first(to: job, on: node).map { (node: node.record.node, $0) }
        }
        // Of those that the job does not name nothing is expected, where one that it names is there at all.
        if found.contains(where: { $0.1 != .name }) { found.removeAll { $0.1 == .name } }
        let lacking = found.filter { $0.1.shortage != nil }
        let others = found.filter { $0.1.shortage == nil }.map(\.1)
        if let (sentence, isForGood) = shortage(lacking, isAll: others.isEmpty) {
            let rest = others.isEmpty ? "" : " Other nodes: \(count(others))."
            return sentence + rest + (isForGood && !others.contains(where: \.isPassing) ? " " + advice : "")
        }
        if let only = found.first, found.count == 1 {
            return "Waits for a node: \(only.node) \(only.1.text)." + stranger(to: job, among: nodes)
        }
        let remedy =
            found.contains(where: \.1.isPassing)
            ? ""
            : found.allSatisfy { $0.1 == .bridge }
                ? " Run `godwit network enable`, or set network.bridge on a node."
                : " None of this passes by itself: change the job's constraints, or undrain or add a node."
        let first = found.first.flatMap { first in found.allSatisfy { $0.1.isLike(first.1) } ? first.1 : nil }
        let which =
            first.map { "all \(found.count) are \($0.summary)" } ?? "of \(found.count), \(count(found.map(\.1)))"
        return "Waits for a node: \(which).\(remedy)"
            + stranger(to: job, among: nodes)
    }

    /// Says of the first node that the job names and that is not there which one was probably meant; empty when all
    /// are.
    private static func stranger(to job: PlacementCandidate, among nodes: [NodeView]) -> String {
        let known = nodes.map(\.record.node.rawValue)
        guard let name = job.specification.constraints.nodes.first(where: { !known.contains($0.rawValue) }) else {
            return ""
        }
        let closest = closestText(to: name.rawValue, among: known).map { "; did you mean '\($0)'?" } ?? "."
        return " There is no node '\(name)'\(closest)"
    }

    /// The nodes counted by reason.
    private static func count(_ obstacles: [UnschedulableReason]) -> String {
        var counts: [(obstacle: UnschedulableReason, count: Int)] = []
        for obstacle in obstacles {
            if let index = counts.firstIndex(where: { $0.obstacle.isLike(obstacle) }) {
                counts[index].count += 1
            } else {
                counts.append((obstacle, 1))
            }
        }
        return counts.map { "\($0.count) \($0.obstacle.summary)" }.joined(separator: ", ")
    }

    /// What several nodes lack, which of them lacks the least, and whether none of them has so much at all; nil when
    /// that is not one thing.
    private static func shortage(
        _ lacking: [(node: NodeID, obstacle: UnschedulableReason)],
        isAll: Bool
    ) -> (sentence: String, isForGood: Bool)? {
        let shortages = lacking.compactMap { found in found.obstacle.shortage.map { (found.node, $0) } }
        guard let first = shortages.first?.1, shortages.allSatisfy({ $0.1.what == first.what }) else { return nil }
        let head = "Waits for \(first.what): it needs \(first.text(first.wanted)); "
        let large = shortages.filter { $0.1.total >= first.wanted }
        // Of equal ones the first by name.
        func most(_ nodes: [(NodeID, Shortage)], _ size: (Shortage) -> Double) -> (node: NodeID, has: Shortage)? {
            nodes.min { (-size($0.1), $0.0) < (-size($1.1), $1.0) }.map { ($0.0, $0.1) }
        }
        if let best = most(large, \.free) {
            let has = "\(first.text(best.has.free)) of \(first.text(best.has.total))"
            let which = large.count == 1 ? "\(best.node) has \(has) free." : "\(best.node) has the most free, \(has)."
            return (head + which, false)
        }
        guard let best = most(shortages, \.total) else { return nil }
        let has = first.text(best.has.total)
        let which =
            !isAll
            ? "the largest node that may run it, \(best.node),"
            : shortages.count == 1 ? "\(best.node)" : "the largest node, \(best.node),"
        return (head + (best.has.total > 0 ? "\(which) has \(has)." : "no node has any."), true)
    }

    /// What is told with a shortage that does not pass.
    private static let advice = "Ask for less, or add a node that has more."

    /// Something that a node has too little of.
    struct Shortage {
        /// `memory`, `GPUs` or `vCPUs`.
        var what: String
        var free: Double
        var total: Double
        var wanted: Double
        /// An amount of it.
        var text: @Sendable (Double) -> String
    }

    /// What such a message says to somebody who asks before the job is there; any other text as it is.
    package static func refusal(for message: String) -> String {
        for what in ["memory", "GPUs", "vCPUs"] {
            let head = "Waits for \(what): "
            if message.hasPrefix(head) { return "No node has enough \(what) for it: " + message.dropFirst(head.count) }
        }
        let head = "Waits for a node: "
        return message.hasPrefix(head) ? "No node can run it: " + message.dropFirst(head.count) : message
    }

    // MARK: The same reason once

    /// Whether two messages give the same reason to wait, whatever their numbers.
    ///
    /// What is free changes with every job that ends, and a node may say in other words what the leader says: a job's
    /// story tells neither again.
    package static func isSameReason(_ one: String, _ other: String) -> Bool {
        one == other || outline(one) == outline(other)
    }

    /// How a node begins to say that its disk has no room for the job.
    private static let fullDiskHead = "Waits for room on the disk"

    private static func outline(_ message: String) -> [Substring] {
        let head = message.prefix { $0 != ":" }
        if message.hasPrefix(fullDiskHead) { return [fullDiskHead[...]] }
        // Names of nodes and what each of them lacks: nothing in it changes by itself.
        if isWithoutFitNode(message) { return [message[...]] }
        if head == "Waits for an address" { return [head] }
        if ["Waits for memory", "Waits for GPUs", "Waits for vCPUs"].contains(head) {
            // What the job itself asks for changes with a resize only, and comes first.
            let wanted = message.prefix { $0 != ";" && $0 != "," }.split(separator: " ").drop {
                !$0.contains(where: \.isNumber)
            }
            // Which nodes are kept from it changes by what people do.
            let others = message.firstRange(of: "Other nodes: ").map { message[$0.upperBound...] } ?? ""
            let kept = others.split(separator: " ").filter { word in !word.contains { $0.isNumber } }
            return [head, message.contains(advice) ? "for good" : "for now"] + wanted + kept
        }
        return message.split(separator: " ").filter { word in !word.contains { $0.isNumber } }
    }
}

extension UnschedulableReason {
    /// What the node has too little of, when that is all that keeps the job from it.
    var shortage: Placement.Shortage? {
        let bytes: @Sendable (Double) -> String = { ByteCount(rawValue: Int64($0)).description }
        let count: @Sendable (Double) -> String = { $0.text(decimals: 0) }
        let vcpus: @Sendable (Double) -> String = { VCPUCount($0).description }
        return switch self {
        case .memory(let free, let total, let wanted):
            Placement.Shortage(
                what: "memory",
                free: Double(free.rawValue),
                total: Double(total.rawValue),
                wanted: Double(wanted.rawValue),
                text: bytes
            )
        case .devices(let free, let total, let wanted):
            Placement.Shortage(
                what: "GPUs",
                free: Double(free),
                total: Double(total),
                wanted: Double(wanted),
                text: count
            )
        case .pinned(let total, let wanted), .tooSmall(let total, let wanted):
            Placement.Shortage(
                what: "vCPUs",
                free: total.rawValue,
                total: total.rawValue,
                wanted: wanted.rawValue,
                text: vcpus
            )
        default: nil
        }
    }
}
