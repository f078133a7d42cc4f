import JobModel

/// Handles the behaviour of Nextflow's TES plug-in that the TES specification does not cover.
struct NextflowTask {
    /// The working directory, with a trailing slash.
    private let folder: String

    /// Recognises a task by Nextflow's wrapper script; nil for the tasks of other clients.
    init?(_ task: TESTask) {
        guard let workdir = task.executors?.first?.workdir,
            task.inputs?.contains(where: { $0.path == workdir + "/.command.run" }) == true
        else { return nil }
        folder = workdir + "/"
    }

    /// Whether the script creates a folder itself, so that its `mkdir` would fail if the folder existed.
    func creates(_ path: String) -> Bool { path.hasPrefix(folder) }

    /// Adds the `path_prefix` that the plug-in omits for a pattern without `*` and `?`, such as `a.{bai,csi}`.
    func addingPathPrefix(_ output: TESTask.Output) -> TESTask.Output {
        let name = output.path.dropFirst(folder.count)
        guard output.pathPrefix == nil, output.hasPattern, output.path.hasPrefix(folder),
            output.url.hasSuffix("/\(name)")
        else { return output }
        var result = output
        result.pathPrefix = folder
        result.url.removeLast(name.count + 1)
        return result
    }
}

extension TESTask.Output {
    /// Whether the path has wildcards or alternatives in braces.
    var hasPattern: Bool { JobOutput.isPattern(path) || ExtendedGlob.expand(path) != [path] }
}
