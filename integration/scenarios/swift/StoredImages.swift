/// Uploads OCI layouts as datasets, and uses the real skopeo, docker-registry and osv-scanner on them.
struct StoredImages: PythonScenario {
    static let name = "StoredImages"
    static let isLong = true
    static let promise =
        "every kind of work runs on an image in a dataset, and only changed layers travel; image rules, scans and "
        + "pushes hold for such images"
    static let folder = "images"
    static let module = "stored"
    static let layout = ["north:public"]
    static let nodes = ["north1", "north2", "north3"]
    static let settings = ["limits.schedulesJobs=true"]
    static let timeLimit = Duration.seconds(1200)

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents { await agent.use(home: agent.folder + "/home") }
    }
}
