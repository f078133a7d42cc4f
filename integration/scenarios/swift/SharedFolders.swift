/// Shared file systems as sites have them, with stand-ins for NFS.
struct SharedFolders: PythonScenario {
    static let name = "SharedFolders"
    static let promise =
        "jobs work below homes that root cannot enter, and get the file systems below their mounts unless those hang"
    static let folder = "isolation"
    static let module = "shared_folders"
    static let layout = ["north:open"]
    static let nodes = ["north1", "north2"]
    static let settings = ["limits.schedulesJobs=true"]
    static let isLong = true
}
