import JobModel

// Mounts the targets of symbolic links that point outside a script's mounts, such as `results -> /scratch/ada`.
extension BatchScript {
    /// The maximum number of symbolic links that the kernel follows in one path.
    private static let hopLimit = 40
    /// Beyond this number of mounts, only the links that the script names are followed.
    private static let mountLimit = 32

    /// Mounts the targets of the symbolic links that the script is likely to use.
    ///
    /// These are the links along `namedPaths`, and the entries of the working directory that link to a folder.
    func followLinks(in namedPaths: [(line: Int, path: String)]) {
        var reported: Set<String> = []
        for (line, path) in namedPaths { follow(path, line: line, isNamed: true, reported: &reported) }
        let files = draft.submitter.files
        let links = files.names(folder).sorted().map { absolute($0, from: folder) }.filter { files.link($0) != nil }
        for link in links.filter(files.isFolder) {
            guard draft.mounts.count < Self.mountLimit else {
                return draft.remark(0, link, nil, "the folder has too many links; this and later ones are not followed")
            }
            follow(link, line: 0, isNamed: false, reported: &reported)
        }
    }

    /// Resolves a path as the container will, and mounts each link target that the container would lack.
    ///
    /// It stops at the first target that cannot be mounted.
    private func follow(_ path: String, line: Int, isNamed: Bool, reported: inout Set<String>) {
        var currentPath = "/"
        var rest = path.split(separator: "/").map(String.init)[...]
        var hops = 0
        while let name = rest.popFirst(), hops < Self.hopLimit {
            let parent = currentPath
            currentPath = absolute(name, from: parent)
            // A path that is itself a mount point is not a link in the container.
            guard draft.isMounted(parent), let link = draft.submitter.files.link(currentPath) else { continue }
            let target = absolute(link.text, from: parent)
            if !draft.isMounted(target) {
                guard reported.insert(currentPath).inserted,
                    mount(link.destination, at: target, for: currentPath, line, isNamed)
                else { return }
            }
            currentPath = "/"
            rest = (target.split(separator: "/").map(String.init) + rest)[...]
            hops += 1
        }
    }

    /// Mounts the target of a link, and returns false if that is not allowed.
    private func mount(_ source: String, at target: String, for link: String, _ line: Int, _ isNamed: Bool) -> Bool {
        let subject = link.isContained(in: folder) ? String(link.dropFirst(folder.count + 1)) : link
        let systemFolders = Draft.programFolders + ["/dev", "/proc", "/sys"]
        // A mount there would replace the container's own files.
        guard !systemFolders.contains(where: { target.isContained(in: $0) }),
            !["/", "/tmp", "/var", "/run"].contains(target)
        else {
            return false
        }
        draft.needsAllowedFolders = true
        let allowed = draft.submitter.allowedFolders?.filter { source.isContained(in: $0.path) }
        guard allowed?.isEmpty != true else {
            let reason = "it links to \(source), which you may not mount, so the link dangles in the container"
            draft.remark(line, subject, isNamed ? .paths : nil, reason)
            return false
        }
        let isReadOnly = allowed?.contains(where: \.isWritable) == false
        draft.mount(source, at: target, isReadOnly: isReadOnly)
        draft.remark(
            line,
            subject,
            nil,
            "it links to \(source), which is mounted too\(isReadOnly ? ", read-only" : "")"
        )
        return true
    }
}
