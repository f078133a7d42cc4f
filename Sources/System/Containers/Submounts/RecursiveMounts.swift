internal import AccessRules
package import JobModel
internal import LinuxSystem
internal import ResourceSamples

/// What does not work below recursive bind mounts, which jobs get without a Unix user or from an agent without root.
package struct RecursiveMounts: Sendable {
    /// The mount points that stay writable below a read-only mount.
    package var writable: [String] = []
    /// The automounters' folders, in which the container sees only what is mounted already.
    package var automounters: [String] = []

    /// Searches a mount table; the sources of `mounts` must have no symbolic links.
    init(_ mounts: [JobSpecification.Mount], in table: [MountEntry]) {
        let topmost = Dictionary(table.map { ($0.mountPoint, $0) }) { $1 }
        let targets = mounts.map { NodePath($0.target) }
        for (path, entry) in topmost.sorted(by: { $0.key < $1.key }) {
            let point = NodePath(path)
            let enclosing = mounts.filter { mount in
                guard NodePath(mount.source).contains(point) else { return false }
                let outer = NodePath(mount.target)
                let target = point.moved(from: NodePath(mount.source), to: outer)
                // Another of the job's mounts may hide the mount point.
                return !targets.contains { $0.components.count > outer.components.count && $0.contains(target) }
            }
            guard !enclosing.isEmpty else { continue }
            if entry.isAutomounter {
                automounters.append(path)
            } else if !entry.options.contains("ro"),
                enclosing.contains(where: { $0.isReadOnly && NodePath($0.source) != point })
            {
                writable.append(path)
            }
        }
    }
}

extension ContainerRuntime {
    /// Finds what this node's engine cannot do below the mounts; blocks if one of their sources hangs.
    package func inspectRecursiveMounts(_ mounts: [JobSpecification.Mount]) throws -> RecursiveMounts? {
        // PRoot works in the node's mount namespace, and its Landlock rules cover submounts.
        if case .proot = configuration.engine { return nil }
        let resolved = mounts.map { mount in
            let source = (try? PathDescriptor(mount.source))?.realPath ?? mount.source
            return JobSpecification.Mount(source: source, target: mount.target, isReadOnly: mount.isReadOnly)
        }
        var found = RecursiveMounts(resolved, in: try Machine.mounts())
        if configuration.engine == .runc, Mounts.canMakeTreeReadOnly { found.writable = [] }
        return found
    }
}
