internal import LinuxSystem

/// Resolves the user of a container with the image's own /etc/passwd and /etc/group.
///
/// A passwd line is `name:password:uid:gid:comment:home:shell`, and a group line is `name:password:gid:members`.
struct ImageUsers {
    private let rootFolder: String
    private let imageName: String

    init(_ image: PreparedImage) {
        rootFolder = image.rootFolder
        imageName = image.key.rawValue
    }

    /// Understands `user`, `user:group`, `uid`, `uid:gid`, and mixtures; nil is root.
    func resolve(_ text: String?) throws -> (user: RuntimeSpecification.Process.User, home: String) {
        guard let text, !text.isEmpty else { return (.init(uid: 0, gid: 0), home(of: 0) ?? "/root") }
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let unixUsers = entries("passwd")
        var user = RuntimeSpecification.Process.User(uid: 0, gid: 0)
        let unixUser = unixUsers.first { $0[0] == parts[0] } ?? unixUsers.first { $0.count > 2 && $0[2] == parts[0] }
        if let number = UInt32(parts[0]) {
            user.uid = number
            user.gid = unixUser.flatMap { $0.count > 3 ? UInt32($0[3]) : nil } ?? 0
        } else if let unixUser, unixUser.count > 3, let uid = UInt32(unixUser[2]), let gid = UInt32(unixUser[3]) {
            user.uid = uid
            user.gid = gid
        } else {
            throw notFoundError("user", parts[0], "passwd")
        }
        let groups = entries("group")
        if parts.count > 1 {
            if let number = UInt32(parts[1]) {
                user.gid = number
            } else if let group = groups.first(where: { $0[0] == parts[1] }), group.count > 2,
                let gid = UInt32(group[2])
            {
                user.gid = gid
            } else {
                throw notFoundError("group", parts[1], "group")
            }
        } else if let name = unixUser?[0] {
            let others = groups.compactMap { group -> UInt32? in
                guard group.count > 3, group[3].split(separator: ",").contains(name[...]) else { return nil }
                return UInt32(group[2])
            }
            if !others.isEmpty { user.additionalGids = others.sorted() }
        }
        return (user, unixUser.flatMap { $0.count > 5 ? $0[5] : nil } ?? "/")
    }

    /// The /etc/passwd below `root` if it lacks the user; nil if it has the user or cannot be read.
    static func passwdText(lacking uid: UInt32, in root: String) -> String? {
        text(of: "passwd", in: root).flatMap { text in
            fields(of: text).contains { $0.count > 2 && UInt32($0[2]) == uid } ? nil : text
        }
    }

    /// Adds a line for a user, under the name on the node unless the image uses that for somebody else.
    ///
    /// Spark, ssh and many other programs fail if their user has no name.
    static func passwdText(_ text: String, adding user: RuntimeSpecification.Process.User, as name: String?) -> String {
        let freeName: String? = fields(of: text).contains { $0[0] == name } ? nil : name
        let line: String = "\(freeName ?? "user\(user.uid)"):x:\(user.uid):\(user.gid)::/:/bin/sh\n"
        return text + (text.isEmpty || text.hasSuffix("\n") ? "" : "\n") + line
    }

    private func home(of uid: UInt32) -> String? {
        entries("passwd").first { $0.count > 5 && $0[2] == String(uid) }?[5]
    }

    /// Parses a colon-separated file in the image's /etc; the result is empty if the file is missing.
    private func entries(_ file: String) -> [[String]] { Self.fields(of: Self.text(of: file, in: rootFolder) ?? "") }

    /// Reads a file in /etc, and resolves symlinks within the image.
    private static func text(of file: String, in root: String) -> String? {
        guard let path = ImageFiles(root: root).hostPath(of: "/etc/\(file)"), FileSystem.status(path)?.kind == .file
        else { return nil }
        return try? FileSystem.readText(path, limit: 4 << 20)
    }

    private static func fields(of text: String) -> [[String]] {
        text.split(separator: "\n").filter { !$0.hasPrefix("#") }
            .map { $0.split(separator: ":", omittingEmptySubsequences: false).map(String.init) }
    }

    private func notFoundError(_ what: String, _ name: String, _ file: String) -> ContainerError {
        let known = entries(file).prefix(20).map { $0[0] }.joined(separator: ", ")
        return ContainerError(
            .settingInvalid,
            "The image \(imageName) has no \(what) \"\(name)\" in /etc/\(file).",
            remedy: known.isEmpty
                ? "It has no such file: give the numbers, as uid:gid."
                : "Give the numbers, as uid:gid, or one of: \(known)."
        )
    }
}
