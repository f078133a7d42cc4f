package import JobModel
internal import FoundationEssentials
internal import LinuxSystem

/// The files that an exited container has left in its writable layer.
///
/// Output is stored in two steps. This type moves the selected files into a folder of the agent, so that they outlive
/// the container. ``UserFiles`` then copies them to their destination.
package struct ContainerOutput: Sendable {
    let folder: ContainerFolder

    /// Moves what a container that has ended wrote at some paths and patterns into a folder on the same disk; may be
    /// repeated.
    ///
    /// The files at `secrets` are deleted first, so that no pattern selects them. `staging` takes the place of `paths`.
    package func takeOut(
        _ paths: [String],
        withholding secrets: [String],
        to target: String,
        staging: [StagedOutput]? = nil
    ) throws -> OutputPlan {
        // After a restart of the machine only the writable layer is there.
        let root = try Mounts.isMountPoint(folder.rootMount) ? folder.rootMount : folder.upper
        // No link is left in it, and no process could make one.
        let files = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0))
        func resolve(_ path: String) throws -> String? {
            guard let inner = files.place(of: path)?.dropFirst(root.count),
                [.file, .folder].contains(FileSystem.status(folder.upper + inner)?.kind),
                try HeldFile(folder.upper + inner).realPath == HeldFile(folder.upper).realPath.map({ $0 + inner })
            else { return nil }
            return String(inner)
        }
        // A repetition would not find what has moved already, so it follows the first plan.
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
                ?? OutputPlan(paths: paths, layer: folder.upper, resolve: resolve)
            // A full disk is no reason to lose the output.
            try? FileSystem.writeAtomically([UInt8](JSONEncoder().encode(plan)), to: saved, mode: 0o600)
        }
        for item in plan.items where FileSystem.status(folder.upper + item.source) != nil {
            try FileSystem.createFolder(FileSystem.parent(of: "\(target)/\(item.name)"))
            try FileSystem.move(folder.upper + item.source, to: "\(target)/\(item.name)")
        }
        return plan
    }
}
