/// Builds images with the node's real buildah, on a base with Debian's Python that a local registry serves.
struct ImageBuilds: PythonScenario {
    static let name = "ImageBuilds"
    static let isLong = true
    static let promise =
        "a user builds images from a Dockerfile or a list of dependencies; a build is confined, keeps its secrets, "
        + "reuses its layers, and says where it failed"
    static let folder = "images"
    static let module = "builds"
    static let layout = ImagePulls.layout
    static let nodes = ImagePulls.nodes
    static let settings = ImagePulls.settings
    static let timeLimit = Duration.seconds(1800)

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents { await agent.use(home: agent.folder + "/home") }
    }
}
