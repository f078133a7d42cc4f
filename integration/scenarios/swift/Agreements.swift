/// An account has agreements with north and south, which each have one node for jobs.
struct Agreements: PythonScenario {
    static let name = "Agreements"
    static let promise =
        "an account's jobs and machines go to its preferred site up to its limit there, and to no other site; "
        + "a dataset is copied to a site ahead of its jobs"
    static let folder = "residency"
    static let module = "agreements"
    static let nodes = ["north1", "north2", "south1"]
    static let ownSettings = ["north2": ["limits.schedulesJobs=true"], "south1": ["limits.schedulesJobs=true"]]
    static let isLong = true
}
