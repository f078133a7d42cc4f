/// Incidents of the cluster's own machines, with the manual's remedies.
struct MembershipIncidents: PythonScenario {
    static let name = "MembershipIncidents"
    static let promise =
        "a cluster heals after changed addresses, reinstalled voters and a lost quorum, and its status is true meanwhile"
    static let folder = "membership"
    static let module = "incidents"
    static let layout = ["north:open"]
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let isLong = true
}
