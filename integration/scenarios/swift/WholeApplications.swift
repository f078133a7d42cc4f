/// The Compose file of `fixtures/notes`, with Debian's servers and Django from PyPI.
struct ComposeApplication: PythonScenario {
    static let name = "ComposeApplication"
    static let promise =
        "nginx, Django, PostgreSQL and Redis run twice from one Compose file; under load, an update of the "
        + "application loses no request, and one of the database no row"
    static let folder = "applications"
    static let module = "compose"
    static let layout = ProjectRuns.layout
    static let nodes = ProjectRuns.nodes
    static let settings = ProjectRuns.settings
    static let timeLimit = Duration.seconds(2400)
    static let isLong = true

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents { await agent.use(home: agent.folder + "/home") }
    }
}

/// A DICOM server as a hospital would publish it.
struct OrthancBehindLogin: PythonScenario {
    static let name = "OrthancBehindLogin"
    static let promise =
        "Orthanc takes images on its DICOM port from allowed addresses, shows them only behind the login, and keeps "
        + "them through an update"
    static let folder = "applications"
    static let module = "orthanc"
    static let nodes = ["north3"]
    static let isLong = true
}
