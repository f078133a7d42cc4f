import ClusterModel

/// Why a call failed or a decision was made, in a form that programs can rely on.
public struct GodwitReason: Sendable, Hashable {
    /// A stable name such as `nameTaken`; later releases add more.
    public let code: String
    /// The node that it is about.
    public let node: String?
    /// The ID of the job that it is about.
    public let job: String?
    /// Quantities by name; the unit is the end of the name.
    public let numbers: [String: Double]
    /// Other things that it names, by their kind.
    public let names: [String: String]

    init(_ reason: Reason) {
        code = reason.code.rawValue
        node = reason.node?.rawValue
        job = reason.job?.rawValue
        numbers = reason.numbers
        names = reason.names
    }
}
