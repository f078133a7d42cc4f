import ClusterModel
import Containers
import LinuxSystem

extension ContainerRuntime {
    /// The log folders of a job's existing containers, oldest incarnation first.
    func logFolders(of job: JobID) -> [(incarnation: Incarnation, folder: String)] {
        let folder = "\(configuration.stateFolder)/containers"
        return ((try? FileSystem.list(folder)) ?? []).compactMap { name in
            let id = ContainerID(rawValue: name)
            guard let parts = id.parts, parts.job == job else { return nil }
            return (parts.incarnation, logsFolder(of: id))
        }.sorted { $0.incarnation < $1.incarnation }
    }

    /// Where the shim of a container writes its logs.
    func logsFolder(of id: ContainerID) -> String { "\(configuration.stateFolder)/containers/\(id)/logs" }
}
