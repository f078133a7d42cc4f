package import ClusterState
package import Containers
package import JobModel

/// A host whose containers have files and logs on this node.
package protocol FileHost: Sendable {
    /// The folders for images, inputs and output.
    var nodeFiles: NodeFiles { get }
    /// Whether an isolated container with this ID exists.
    func hasIsolatedContainer(_ id: ContainerID) -> Bool
    /// Collects the job's files at `paths` into ``NodeFiles/outputFolder(of:)``, leaving out its secrets.
    func extractFiles(_ paths: [String], of key: ContainerKey, for job: JobRecord) async throws -> OutputPlan
    /// Moves the files that the job's steps share out of an ended container; the call blocks its thread.
    func moveSharedFiles(of key: ContainerKey, for job: JobRecord, to folder: String) throws -> OutputPlan
    /// The size of the files below these mounts that containers have deleted but still hold open.
    func deletedBytes(in mounts: [(key: ContainerKey, mount: VolumeMount)]) async -> ByteCount
    /// The last lines of a container's log; the call blocks its thread.
    func lastLines(of key: ContainerKey) -> [String]
    /// Counts the archived logs of a container against a user's limit.
    func chargeLogs(of key: ContainerKey, to owner: UserID) async throws
}
