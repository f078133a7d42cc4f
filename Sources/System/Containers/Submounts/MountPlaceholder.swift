internal import AccessRules
internal import Glibc
internal import JobModel
internal import LinuxSystem

/// A read-only folder that cannot be listed, mounted in place of a file system that a container does not get.
///
/// A program gets an error there, whereas the bare mount point would look like an empty folder. It also replaces the
/// folder of an automounter, which removes its mount points from all containers when they are idle on the node.
enum MountPlaceholder {
    /// The source that stands for a placeholder in a list of mounts; no node has this path.
    static let source = "/proc/godwit-placeholder"

    static func mount(at target: String) -> JobSpecification.Mount {
        .init(source: source, target: target, isReadOnly: true)
    }

    /// Mounts the placeholder for the container's `target` on `folder`, with mount points for the mounts below it.
    static func create(on folder: String, for target: String, among mounts: [(target: String, isFolder: Bool)]) throws {
        let outer = NodePath(target)
        let nested = mounts.filter { outer.contains(NodePath($0.target)) && outer != NodePath($0.target) }
        try Mounts.tmpfs(on: folder, size: .mebibytes(1), mode: nested.isEmpty ? 0 : 0o111)
        for mount in nested {
            let end = NodePath(mount.target).moved(from: outer, to: NodePath(folder))
            var place = NodePath(folder)
            for name in end.components.dropFirst(place.components.count) {
                place.components.append(name)
                if FileSystem.exists(place.text) { continue }
                if place == end, !mount.isFolder {
                    _ = try FileSystem.create(place.text, mode: 0o600)
                } else {
                    try FileSystem.createFolder(place.text)
                    try FileSystem.setMode(place.text, 0o111)
                }
            }
        }
    }
}

extension NodePath {
    /// This path with its ancestor `old` replaced by `new`.
    func moved(from old: NodePath, to new: NodePath) -> NodePath {
        var path = new
        path.components += components.dropFirst(old.components.count)
        return path
    }
}

extension FileSystem {
    /// Whether the agent may not reach a path, as below a private folder on NFS with `root_squash`.
    static func deniesAgent(_ path: String) -> Bool { unsafe access(path, F_OK) != 0 && errno == EACCES }

    /// Whether a mount source is certain not to exist; ``PathGuard`` decides on those that the agent cannot reach.
    static func lacksMountSource(_ path: String) -> Bool {
        path != MountPlaceholder.source && !exists(path) && !deniesAgent(path)
    }
}
