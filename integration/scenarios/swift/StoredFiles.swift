/// Single files of volumes and datasets, through the command line and the HTTP API.
struct StoredFiles: PythonScenario {
    static let name = "StoredFiles"
    static let promise =
        "owners list, get and put files, and save and restore volumes, within quotas, grants and sites; datasets are "
        + "uploaded over HTTP, and only changes travel"
    static let folder = "datasets"
    static let module = "stored_files"
    static let nodes = ["north1", "north2", "south1"]
    static let settings = ["limits.schedulesJobs=true"]
    static let ownSettings = ["south1": ["cluster.voter=never"]]
    static let isLong = true
}
