import JobModel

/// A service's mount of a file or folder on the submitter's machine, which the nodes do not have.
struct LocalMount {
    /// The absolute path on that machine.
    let source: String
    let target: String
    let isReadOnly: Bool
    let line: Int
    let subject: String
}

extension Draft {
    /// Whether a path lies in the folder of the job file, also after following links.
    ///
    /// A file from a stranger could name the user's private keys, so other uploads need consent.
    func isBesideFile(_ path: String) -> Bool {
        func resolved(_ path: String) -> String {
            path.parts(between: "/").filter { !$0.isEmpty }.reduce("") { folder, name in
                submitter.files.link("\(folder)/\(name)")?.destination ?? "\(folder)/\(name)"
            }
        }
        let folder = resolved(submitter.fileFolder)
        return !folder.isEmpty && resolved(path).isContained(in: folder)
    }

    fileprivate func exists(_ path: String) -> Bool { submitter.files.modificationStamp(path) != nil }

    /// Whether a path is a folder, or is missing; Docker creates a folder then.
    fileprivate func isFolder(_ path: String) -> Bool { !exists(path) || submitter.files.isFolder(path) }

    /// Mounts a read-only copy.
    fileprivate func upload(_ mount: LocalMount, excluding patterns: [String]) {
        guard exists(mount.source) else {
            return remark(mount.line, mount.subject, .files, "\(mount.source) does not exist, so nothing is mounted")
        }
        send(mount, as: .readOnly, excluding: patterns)
        guard !mount.isReadOnly else { return }
        // Settings are often mounted without `ro`. A program surely writes an empty file, a log or a database.
        let text = submitter.readFile(mount.source).flatMap { String(validating: $0, as: UTF8.self) } ?? ""
        let isData = text.isEmpty || text.utf8.contains(0) || mount.source.hasSuffix(".log")
        let reason = "a single file is read-only here, so writing it fails; mount its folder if the program writes it"
        remark(mount.line, mount.subject, isData ? .volumes : nil, reason)
    }

    /// Mounts the volume that stands for a folder which some service writes.
    fileprivate func mountVolume(for mount: LocalMount, excluding patterns: [String]) {
        var volume = DraftVolume(
            volumeSource(of: mount.source),
            .created(size: nil),
            at: mount.target,
            line: mount.line,
            subject: mount.subject
        )
        volume.isReadOnly = mount.isReadOnly
        volumes.append(volume)
        let name = fullName(of: volume)
        let reason = "what the program writes goes to the volume \(name), and not to \(mount.source)"
        remark(mount.line, mount.subject, nil, mount.isReadOnly ? "its files are in the volume \(name)" : reason)
        if !mount.isReadOnly, exists(mount.source) {
            send(mount, as: .intoVolume, excluding: ["/.git", "__pycache__"] + patterns)
        }
    }

    /// Names a folder in a way that does not depend on where the project is checked out.
    private func volumeSource(of path: String) -> String {
        let project = absolute(submitter.fileFolder, from: "/")
        if path.isContained(in: project) { return "dir/" + path.dropFirst(project.count) }
        if let home = submitter.environment("HOME"), path.isContained(in: home) {
            return "home-dir/" + path.dropFirst(home.count)
        }
        return "root-dir" + path
    }

    private func send(_ mount: LocalMount, as placement: DraftFile.Placement, excluding patterns: [String]) {
        var file = DraftFile(.from(mount.source), at: mount.target)
        file.origin = (mount.line, mount.subject)
        file.placement = placement
        let names = isFolder(mount.source) ? submitter.files.names(mount.source) : nil
        if names != nil { file.exclusions = patterns }
        addFile(file)
        let isAllowed = names == [] || isBesideFile(mount.source) || LocalMount.timeZoneFiles.contains(mount.source)
        let changes =
            placement == .readOnly
            ? "apply again after a change" : "each apply adds its new and changed files to the volume, and deletes none"
        remark(
            mount.line,
            mount.subject,
            isAllowed ? nil : .files,
            "\(mount.source)\(isAllowed ? "" : ", which is outside the file's folder,") is sent to the cluster; \(changes)"
        )
        let paths = names?.prefix(32).map { "\(mount.source)/\($0)" } ?? [mount.source]
        for path in paths where path.contains(".conf") {
            guard let bytes = submitter.readFile(path), String(decoding: bytes, as: UTF8.self).contains("127.0.0.11")
            else { continue }
            let remedy = "write kube-dns.kube-system.svc.cluster.local in its place"
            remark(mount.line, mount.subject, .network, "\(path) names Docker's DNS server 127.0.0.11; \(remedy)")
        }
    }

    /// The patterns for the folders of a mount that other mounts hide, such as `node_modules`.
    fileprivate func hiddenFolders(of mount: LocalMount) -> Set<String> {
        let inner = (volumes.map(\.target) + localMounts.map(\.target)).filter {
            $0 != mount.target && $0.isContained(in: mount.target) && !$0.contains(where: "*?[\\".contains)
        }
        // The folder itself stays, because a read-only mount can get no new mount point.
        return Set(inner.map { "\($0.dropFirst(mount.target.count))/*" })
    }

    /// The patterns that include what other mounts name in a mount's folder, and an upload may take for credentials.
    ///
    /// Those mounts need their mount points, and a Compose file has no other way to name such a file.
    fileprivate func namedFiles(in mount: LocalMount) -> [String] {
        localMounts.compactMap { inner in
            let path = String(inner.target.dropFirst(mount.target.count))
            guard path.hasPrefix("/"), inner.target == mount.target + path, inner.source == mount.source + path,
                path.contains("/.") || path.contains("/id_"), !path.contains(where: "*?[\\".contains)
            else { return nil }
            return "!" + path
        }
    }
}

extension LocalMount {
    /// The files that give a container the time zone of the user's machine.
    static let timeZoneFiles = ["/etc/localtime", "/etc/timezone"]
}

extension [Draft] {
    /// Converts the services' mounts of local paths.
    ///
    /// A folder that any service writes becomes a volume for all of them. Everything else is uploaded read-only.
    func placeLocalMounts() {
        let all: [(draft: Draft, mount: LocalMount)] = flatMap { draft in draft.localMounts.map { (draft, $0) } }
        let folders = all.filter { $0.draft.isFolder($0.mount.source) }
        let written = folders.filter { !$0.mount.isReadOnly }
        // A path is uploaded once, so it leaves out only what is hidden in all its mounts.
        let hidden = Dictionary(all.map { ($0.mount.source, $0.draft.hiddenFolders(of: $0.mount)) }) {
            $0.intersection($1)
        }
        let named = Dictionary(all.map { ($0.mount.source, $0.draft.namedFiles(in: $0.mount)) }) { $0 + $1 }
        for (draft, mount) in all {
            let patterns = hidden[mount.source, default: []].union(named[mount.source] ?? []).sorted()
            if let writer = written.first(where: { $0.mount.source == mount.source })?.draft {
                draft.mountVolume(for: mount, excluding: patterns)
                // The writer's start puts the folder's files into the volume.
                if mount.isReadOnly, writer !== draft, !draft.submitter.files.names(mount.source).isEmpty {
                    order(draft, after: writer, for: mount)
                }
            } else {
                draft.upload(mount, excluding: patterns)
            }
        }
        for (draft, mount) in folders {
            let outer = folders.first {
                $0.mount.source != mount.source && mount.source.isContained(in: $0.mount.source)
                    && !($0.mount.isReadOnly && mount.isReadOnly)
            }
            guard let outer else { continue }
            let reason =
                "it is kept apart from \(outer.mount.source), so neither mount shows what is written to the other"
            draft.remark(mount.line, mount.subject, .volumes, reason + "; use a named volume for shared files")
        }
    }

    private func order(_ reader: Draft, after writer: Draft, for mount: LocalMount) {
        var awaited = Set(writer.serviceDependencies)
        for _ in self {
            awaited.formUnion(filter { awaited.contains(label(from: $0.name)) }.flatMap(\.serviceDependencies))
        }
        guard awaited.contains(label(from: reader.name)) else { return reader.waitForService(writer.name) }
        let reason = "it is empty until \(label(from: writer.name)) has started; add `ro` there, or remove it here"
        reader.remark(mount.line, mount.subject, .volumes, reason)
    }
}
