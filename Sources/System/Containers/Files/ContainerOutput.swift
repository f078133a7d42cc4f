package import JobModel
internal import FoundationEssentials
internal import LinuxSystem

/// The files that an exited container has left in its writable layer.
///
/// Output is stored in two steps. This type moves the selected files into a folder of the agent, so that they outlive
/// the container. ``UserFiles`` then copies them to their destination.
package struct ContainerOutput: Sendable {
    let folder: ContainerFolder

    /// Moves the files that match `paths` into `target`, which must be on the same file system; idempotent.
    ///
    /// The files at `secrets` are deleted first, so that no pattern selects them. If `staging` is given, it replaces
    /// `paths`.
    package func moveFiles(
        _ paths: [String],
        prefix: String? = nil,
        withholding secrets: [String],
        to target: String,
        staging: [StagedOutput]? = nil
    ) throws -> OutputPlan {
        // After a reboot the overlay is not mounted, and only the writable layer remains.
        let root = try Mounts.isMountPoint(folder.rootMount) ? folder.rootMount : folder.upper
        // A resolved path contains no symlinks, and the container has no process left that could create a symlink.
        let files = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0))
        func resolve(_ path: String) throws -> String? {
            guard let inner = files.hostPath(of: path)?.dropFirst(root.count),
                [.file, .folder].contains(FileSystem.status(folder.upper + inner)?.kind),
                try PathDescriptor(folder.upper + inner).realPath
                    == PathDescriptor(folder.upper).realPath.map({ $0 + inner })
            else { return nil }
            return String(inner)
        }
        // Save the plan, because a retry would not find the files that have already been moved.
        let saved = folder.path + "/output-plan.json"
        let plan: OutputPlan
        if let bytes = try? FileSystem.read(saved, limit: 1 << 30) {
            plan = try JSONDecoder().decode(OutputPlan.self, from: Data(bytes))
        } else {
            ApptainerRoot.strip(folder)
            for secret in try secrets.compactMap(resolve) where FileSystem.status(folder.upper + secret)?.kind == .file
            {
                try FileSystem.removeAll(folder.upper + secret)
            }
            plan =
                try staging.map { try OutputPlan(staging: $0, layer: folder.upper, resolve: resolve) }
                ?? OutputPlan(paths: paths, prefix: prefix, layer: folder.upper, resolve: resolve)
            // Ignore a failure, so that the output is stored even if the disk is too full to save the plan.
            bestEffort("save the output plan") {
                try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(plan)), to: saved, mode: 0o600)
            }
        }
        for item in plan.items where FileSystem.status(folder.upper + item.source) != nil {
            try FileSystem.createFolder(FileSystem.parent(of: "\(target)/\(item.name)"))
            try FileSystem.move(folder.upper + item.source, to: "\(target)/\(item.name)")
        }
        return plan
    }
}
