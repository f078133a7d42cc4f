/// Chooses the folders in which a mount's journal can have its replica.
///
/// A replica stays on the mount's file system, so saved content gets no further readers, and it is outside the folders
/// that the job works in, so the job's `tar`, `find` or `rm` does not meet it.
struct ReplicaPlaces {
    /// The facts about a folder that matter here.
    struct Folder {
        var device: UInt64
        var user: UInt32
        var group: UInt32
        var mode: UInt32
        /// Whether this node serves the folder by NFS, so that it is the top of the file system for the others.
        var isExported = false
    }

    /// The sources of the job's own mounts, and its working directory.
    var visible: [String]
    var user: FileCredentials?
    var home: String?
    /// Looks up a folder without following a link.
    var folder: (String) -> Folder?

    /// The stores to try for a mount: the agent's, which counts for nobody's quota, and then the user's.
    func stores(for source: String, isAgentRoot: Bool) -> [ReplicaStore] {
        guard let device = folder(source)?.device else { return [] }
        let above = folders(downTo: source, on: device)
        let ofRoot = above.prefix { $0.facts.user == 0 }.map(\.path).filter { !isVisible($0) }
        // The root file system has no top where a folder could go, and never refuses root.
        guard above.first?.path != "/" || above.first?.facts.isExported == true else {
            let nearest = ofRoot.last { $0 != "/" && $0 != source }
            return isAgentRoot ? nearest.map { [ReplicaStore(place: $0, owner: nil)] } ?? [] : []
        }
        var stores = isAgentRoot ? ofRoot.prefix(1).map { ReplicaStore(place: $0, owner: nil) } : []
        guard let user, user.user != 0 else { return stores }
        // A script mounts all of /home or /scratch, so the user's folder is below the source.
        let named = home?.split(separator: "/").last.map { "\(source)/\($0)" }
        let inner = ([home, named].compactMap(\.self) + visible).filter { Self.contains(source, $0) }
        for path in [source] + inner {
            let highest = folders(downTo: path, on: device).first { Self.mayWrite(user, $0.facts) }?.path
            // Programs expect hidden folders in a home.
            guard let highest, highest == home || !isVisible(highest) else { continue }
            let store = ReplicaStore(place: highest, owner: user)
            if !stores.contains(store) { stores.append(store) }
        }
        // The server's clients may be unable to read a store of root.
        guard above.first?.facts.isExported == true else { return stores }
        return stores.filter { $0.owner != nil } + stores.filter { $0.owner == nil }
    }

    /// A folder and those above it on one file system, from the top.
    private func folders(downTo path: String, on device: UInt64) -> [(path: String, facts: Folder)] {
        let names = path.split(separator: "/")
        var found: [(path: String, facts: Folder)] = []
        for count in (0...names.count).reversed() {
            let path = "/" + names.prefix(count).joined(separator: "/")
            guard let facts = folder(path), facts.device == device else { break }
            found.append((path, facts))
            if facts.isExported { break }
        }
        return found.reversed()
    }

    private func isVisible(_ path: String) -> Bool { visible.contains { Self.contains($0, path) } }

    private static func contains(_ outer: String, _ inner: String) -> Bool {
        inner.split(separator: "/").starts(with: outer.split(separator: "/"))
    }

    /// A folder that everybody may write does not count, because it is nobody's own.
    private static func mayWrite(_ user: FileCredentials, _ folder: Folder) -> Bool {
        folder.user == user.user
            || folder.mode & 0o022 == 0o020 && (folder.group == user.group || user.groups.contains(folder.group))
    }
}
