/// Infers reason codes from messages that state formats before 10 have stored without one.
///
/// No other code may match on the text of a message.
package enum LegacyMessages {
    /// The reason for a history entry, or the generic code for its kind if the message is not recognized.
    package static func reason(ofDecision kind: String, _ message: String) -> Reason {
        let nodes = nodes(in: message)
        let source = nodes.first.map { ["source": $0.rawValue] } ?? [:]
        switch Decision.Kind(rawValue: kind) {
        case .admitted where message.hasPrefix("It has no deadline"): return Reason(.noDeadline)
        case .placed where message.hasPrefix("Goes to "): return Reason(.assigned, node: nodes.first)
        case .placed where message.hasPrefix("Will move from node "):
            return Reason(.migrationPlanned, node: nodes.dropFirst().first, names: source)
        case .migrated where message.hasPrefix("Moved from node "):
            return Reason(.migrationResumed, node: nodes.dropFirst().first, names: source)
        case .migrated where message.hasPrefix("The whole move "): return Reason(.migrationCompleted, node: nodes.first)
        case .warned where message.hasPrefix("The move to node "): return Reason(.migrationFailed, node: nodes.first)
        default:
            if let node = nodes.first, message.hasPrefix("Node \(node) is lost") {
                return Reason(.nodeLost, node: node)
            }
            return Reason(Reason.Code(rawValue: kind))
        }
    }

    /// The reason for a container's end, if the message reveals an exit code or a signal.
    package static func reason(ofExit message: String) -> Reason? {
        if message.hasPrefix("killed by the kernel") { return Reason(.outOfMemory, numbers: ["signal": 9]) }
        guard let number = words(of: message).last.flatMap({ UInt8($0) }).map(Double.init) else { return nil }
        if message.hasPrefix("exit code ") { return Reason(.exited, numbers: ["exitCode": number]) }
        return message.hasPrefix("ended by signal ") ? Reason(.signalled, numbers: ["signal": number]) : nil
    }

    /// The reason `running` if a job's status message says only that the job runs, and otherwise nil.
    package static func reason(ofState message: String) -> Reason? { message == "Runs." ? Reason(.running) : nil }

    /// Whether the message of a waiting job says that no node can restore its checkpoint.
    package static func awaitsCompatibleNode(_ message: String) -> Bool {
        message.hasPrefix("Waits for a node that can go on from checkpoint ")
    }

    /// Whether two messages about a waiting job are equal, ignoring byte units and all words that contain a digit.
    package static func describeSameWait(_ first: String, _ second: String) -> Bool {
        func outline(_ message: String) -> [Substring] {
            message.split(separator: " ").filter { !$0.contains(where: \.isNumber) && !$0.contains("iB") }
        }
        return outline(first) == outline(second)
    }

    /// The words in a message that are likely to be node names, in order.
    ///
    /// There may be false matches.
    package static func nodes(in message: String) -> [NodeID] {
        let words = words(of: message)
        return words.indices.dropFirst().compactMap { index in
            let isName = words[index - 1].lowercased() == "node" || index == 2 && words[..<2] == ["Goes", "to"]
            return isName ? NodeID(rawValue: String(words[index])) : nil
        }
    }

    /// Whether an audit entry mentions one of the names.
    package static func mentions(_ names: Set<String>, in message: String) -> Bool {
        words(of: message).contains { names.contains(String($0)) }
    }

    /// Whether two messages differ at most in their numbers; replicas of every release must agree on this.
    package static func differOnlyInNumbers(_ first: String, _ second: String) -> Bool {
        func withoutNumbers(_ message: String) -> [Substring] {
            message.split(separator: " ").filter { word in !word.utf8.allSatisfy { "0123456789.".utf8.contains($0) } }
        }
        return withoutNumbers(first) == withoutNumbers(second)
    }

    private static func words(of message: String) -> [Substring] {
        message.split { !($0.isLetter || $0.isNumber || $0 == "-") }
    }
}
