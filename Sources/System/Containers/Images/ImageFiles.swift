internal import Glibc
internal import LinuxSystem

/// Finds and creates paths in an image, whose symbolic links must not lead the agent out of it.
struct ImageFiles {
    let root: String

    /// Resolves a path through the image's links; nil unless the result is free of links.
    func hostPath(of path: String) -> String? {
        guard path.utf8.count < PATH_MAX, !path.utf8.contains(0),
            let resolved = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0)).hostPath(of: path)
        else { return nil }
        // Check by bytes, as the kernel splits a path: to Swift, a slash before a combining mark is no separator.
        var place = root
        for bytes in resolved.utf8.dropFirst(root.utf8.count).split(separator: UInt8(ascii: "/")) {
            let name = String(decoding: bytes, as: UTF8.self)
            place += "/" + name
            if name == ".." || FileSystem.status(place)?.kind == .symbolicLink { return nil }
        }
        return place
    }

    /// Creates the missing folders of `VOLUME`, owned by the image's user and writable for any user of a job.
    func createVolumes(_ volumes: [String], for image: PreparedImage) throws {
        let user = try? ImageUsers(PreparedImage(key: image.key, rootFolder: root)).resolve(image.user).user
        for volume in volumes {
            guard let path = hostPath(of: volume), FileSystem.status(path) == nil else { continue }
            var place = root
            try withErrorContext("making the folder of the image's VOLUME \(volume)") { () throws(SystemError) in
                for name in path.utf8.dropFirst(root.utf8.count).split(separator: UInt8(ascii: "/")) {
                    guard FileSystem.status(place)?.kind == .folder else { return }
                    place += "/" + String(decoding: name, as: UTF8.self)
                    if FileSystem.status(place) == nil { try FileSystem.createReadableFolder(place) }
                }
                try FileSystem.setMode(place, 0o777)
                // An agent without root may not be able to give the folder away, and the mode suffices then.
                if let user, Privileges.current.hasAllIDs { _ = unsafe lchown(place, user.uid, user.gid) }
            }
        }
    }
}
