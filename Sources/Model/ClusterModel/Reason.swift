/// The machine-readable cause of a failure, a wait or a decision.
///
/// Codes are stable, whereas the accompanying message may be reworded at any time.
/// `agents/docs/reference/reason-codes.md` lists the codes.
package struct Reason: Sendable, Hashable, Codable {
    /// A stable name in lower camel case.
    ///
    /// Each module declares its own codes in an extension. An unknown code from a newer agent is preserved unchanged.
    package struct Code: Identifier {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }
    }

    package var code: Code
    /// The node that the reason is about.
    package var node: NodeID?
    /// The job that the reason is about.
    package var job: JobID?
    /// Quantities by name, in lower camel case with the unit last: `neededVCPUs`, `lateSeconds`.
    package var numbers: [String: Double]
    /// The names of other objects concerned, keyed by their kind, such as `account` or `queue`.
    package var names: [String: String]

    package init(
        _ code: Code,
        node: NodeID? = nil,
        job: JobID? = nil,
        numbers: [String: Double] = [:],
        names: [String: String] = [:]
    ) {
        self.code = code
        self.node = node
        self.job = job
        self.numbers = numbers
        self.names = names
    }
}
