internal import JobModel
internal import LinuxSystem

extension ContainerRuntime {
    /// The end of a file in a container, read with the job's rights; nil if the container does not run.
    ///
    /// This blocks for as long as the file's mount hangs.
    package func tail(of path: String, in id: ContainerID, limit: Int) throws -> [UInt8]? {
        let container = try folder(of: id)
        guard let process = container.readProcess()?.identity else { return nil }
        var pid = process.pid
        if container.usesApptainer {
            // Apptainer stays outside, and its child sees the node's files until it has become godwit-init.
            guard let child = ProcessTree.children(of: pid).first,
                try FileSystem.readLine("/proc/\(child)/comm").hasSuffix("godwit-init")
            else { return nil }
            pid = child
        }
        let files = try ProcessFiles(of: pid)
        return process.isAlive ? try files.tail(of: path, limit: limit) : nil
    }
}
