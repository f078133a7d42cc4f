/// Certificates from pebble, which the checks start at the scenario's own address in the site.
struct ACMECertificates: PythonScenario {
    static let name = "ACMECertificates"
    static let promise =
        "routes and the web server get and renew certificates with ACME, and the owner of a route sees why its "
        + "certificate is missing or invalid"
    static let module = "certificates"
    static let layout = ["north:public"]
    static let nodes = ServiceFailures.nodes
    static let settings =
        ServiceFailures.settings + ["acme.server=https://10.1.0.250:14000/dir", "acme.email=admin@example.org"]
    static let ownSettings = ServiceFailures.ownSettings
    static let timeLimit = Duration.seconds(1200)
    static let isLong = true

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents {
            await agent.add(variables: ["LEGO_CA_CERTIFICATES=\(sites.run.folder)/pebble.crt"], settings: [])
        }
    }
}
