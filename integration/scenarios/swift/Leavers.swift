/// Users who are disabled, revoked, removed, or taken out of an account.
struct Leavers: PythonScenario {
    static let name = "Leavers"
    static let promise =
        "disabling a user is reversible, a former member starts nothing, a leaver's data can be transferred, and "
        + "refusals and reads are audited"
    static let folder = "users"
    static let module = "leavers"
    static let nodes = ["north1", "north2"]
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}
