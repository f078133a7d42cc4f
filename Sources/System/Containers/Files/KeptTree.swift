internal import JobModel
internal import LinuxSystem

/// Looks up a container's paths in the files that were taken out of its writable layer.
package struct KeptTree: Sendable {
    private let root: String

    /// Opens a folder that stands for the container's `/`, and that nobody writes.
    package init(root: String) { self.root = root }

    /// Where a file or folder is on the node, with links followed inside the tree only; nil if it is not there.
    package func location(of path: String) -> String? {
        let files = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0))
        guard !path.utf8.contains(0), let place = files.hostPath(of: path),
            [.file, .folder].contains(FileSystem.status(place)?.kind),
            let realRoot = try? PathDescriptor(root).realPath, let real = try? PathDescriptor(place).realPath,
            real.utf8.elementsEqual(Array(realRoot.utf8) + place.utf8.dropFirst(root.utf8.count))
        else { return nil }
        return place
    }

    /// The entries of the deepest folder that exists on the way to a path, those with the most similar name first.
    ///
    /// They are absolute paths, and those of folders end in a slash.
    package func entries(near path: String) -> [String] {
        let names = path.split(separator: "/").prefix(64).map(String.init)
        for depth in (0...names.count).reversed() {
            let folder = names.prefix(depth).map { "/" + $0 }.joined()
            guard let place = location(of: folder), let listed = try? FileSystem.list(place, limit: 10_000),
                !listed.isEmpty
            else { continue }
            let wanted = names.dropFirst(depth).first ?? ""
            func likeness(_ name: String) -> Int { zip(name.utf8, wanted.utf8).prefix(while: ==).count }
            return listed.sorted { (-likeness($0), $0) < (-likeness($1), $1) }.map { name in
                "\(folder)/\(name)" + (FileSystem.status("\(place)/\(name)")?.kind == .folder ? "/" : "")
            }
        }
        return []
    }
}
