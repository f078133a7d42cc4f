import ClusterState
import Containers
package import DatasetFiles
import Files
package import JobModel
import Replication

extension ContentService {
    /// The files of a build's dataset, which this node has already downloaded.
    package func buildSource(of id: JobID) async throws -> (manifest: Manifest, folder: String) {
        let job = try await files.record(id)
        guard let pinned = job.datasets?.inputs.first, let version = await replica.state.datasets[pinned] else {
            throw ContainerError(.imageMissing, "It may no longer read its dataset.", remedy: "")
        }
        // The agent reads the recipe as root, so it must not read a folder that a user can change meanwhile.
        if case .folder = version.content.origin {
            throw ContainerError(
                .settingInvalid,
                "Dataset \(version.id) is a shared folder, from which no image is built.",
                remedy: "Upload its files with `godwit dataset create`, without --shared."
            )
        }
        let entry = entry(of: version)
        return (try await entry.manifest(), entry.treePath)
    }
}
