import ClusterModel

/// Why a call failed or a decision was made, in a form that programs can rely on.
public struct GodwitReason: Sendable, Hashable {
    /// A stable name such as `nameTaken`; later releases add more.
    public let code: String
    /// The node concerned.
    public let node: String?
    /// The ID of the job concerned.
    public let job: String?
    /// Related quantities.
    ///
    /// Each key ends with the unit.
    public let numbers: [String: Double]
    /// The names of other objects concerned, keyed by their kind.
    public let names: [String: String]

    init(_ reason: Reason) {
        code = reason.code.rawValue
        node = reason.node?.rawValue
        job = reason.job?.rawValue
        numbers = reason.numbers
        names = reason.names
    }
}
