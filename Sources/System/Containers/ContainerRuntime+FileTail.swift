internal import JobModel
internal import LinuxSystem

extension ContainerRuntime {
    /// Reads the end of a file in a container with the job's permissions; nil if the container is not running.
    ///
    /// This blocks for as long as the file's mount hangs.
    package func tail(of path: String, in id: ContainerID, limit: Int) throws -> [UInt8]? {
        let container = try folder(of: id)
        guard let process = container.readProcess()?.identity else { return nil }
        var pid = process.pid
        var path = path
        if container.usesPRoot {
            guard let nodePath = PRoot.nodePath(of: path, in: container) else { return nil }
            path = nodePath
        } else if container.hasForegroundEngine {
            // The Apptainer process stays outside the container. Its child also sees the node's files until it has
            // executed godwit-init.
            guard let child = ProcessTree.children(of: pid).first,
                try FileSystem.readLine("/proc/\(child)/comm").hasSuffix("godwit-init")
            else { return nil }
            pid = child
        }
        let files = try ProcessFiles(of: pid)
        return process.isAlive ? try files.tail(of: path, limit: limit) : nil
    }
}
