import ControlMessages
import Methods
import NIOHTTP1

extension Endpoint {
    static var datasets: [Endpoint] {
        [
            Endpoint(.GET, "/datasets", .datasetList, "List datasets"),
            Endpoint(.GET, "/datasets/{name}", .datasetShow, "Show a dataset"),
            Endpoint(.DELETE, "/datasets/{name}", .datasetRemove, "Remove a dataset or a version"),
            Endpoint(.POST, "/datasets/{name}/grant", .datasetGrant, "Let a user or an account use a dataset"),
            Endpoint(.POST, "/datasets/{name}/revoke", .datasetRevoke, "Revoke a grant"),
            Endpoint(.POST, "/datasets/{name}/copy", .datasetCopy, "Keep a copy of a version at a site"),
            Endpoint(.POST, "/datasets/{name}/release", .datasetRelease, "Let a version leave its sites"),
            Endpoint(.POST, "/datasets/{name}/withdraw", .datasetWithdraw, "Withdraw versions"),
            Endpoint(.GET, "/lineage", .datasetLineage, "Show the lineage of a dataset or a job"),
        ] + datasetFiles
    }
}
