internal import LinuxSystem

/// Resolves paths as a container will see them, through its image and bind mounts, before it starts.
struct ContainerFiles {
    /// The most links that the kernel follows in one path (path_resolution(7)).
    private static let symbolicLinkLimit = 40

    /// The image's root file system.
    let root: String
    /// The bind mounts, outermost first.
    let mounts: [(target: [Substring], source: String)]
    /// The mount points that are not bind mounts, such as `/proc`.
    private let runtimeMounts: [[Substring]]
    /// The user that the container runs as.
    let user: RuntimeSpecification.Process.User

    init(root: String, mounts: [RuntimeSpecification.Mount], user: RuntimeSpecification.Process.User) {
        self.root = root
        self.user = user
        self.mounts = mounts.filter { $0.type == "bind" }.map { ($0.destination.split(separator: "/"), $0.source) }
        runtimeMounts = mounts.filter { $0.type != "bind" }.map { $0.destination.split(separator: "/") }
    }

    /// Translates a container path to a host path, following links as the container would; nil for a loop of links.
    func hostPath(of path: String) -> String? {
        var remaining = Array(path.split(separator: "/").reversed())
        var components: [Substring] = []
        var links = 0
        while let name = remaining.popLast() {
            if name == "." { continue }
            if name == ".." {
                _ = components.popLast()
                continue
            }
            // A mount's source may be a symlink, which is resolved on the node and not inside the container.
            let isMount = mounts.contains { $0.target == components + [name] }
            guard !isMount, let target = FileSystem.linkTarget(nodePath(components + [name])) else {
                components.append(name)
                continue
            }
            links += 1
            if links > Self.symbolicLinkLimit { return nil }
            if target.hasPrefix("/") { components = [] }
            remaining += target.split(separator: "/").reversed()
        }
        return nodePath(components)
    }

    private func nodePath(_ components: [Substring]) -> String {
        let mount = mounts.last { components.starts(with: $0.target) }
        return ([mount?.source ?? root] + components.dropFirst(mount?.target.count ?? 0).map(String.init)).joined(
            separator: "/"
        )
    }

    /// Whether a path is a binary for this CPU architecture, or a script whose interpreter is such a binary.
    func isProgram(_ path: String) -> Bool {
        guard let head = head(of: path) else { return false }
        guard head.starts(with: "#!".utf8) else { return Self.isForThisProcessor(head) }
        return Self.interpreter(head).flatMap { self.head(of: $0) }.map(Self.isForThisProcessor) ?? false
    }

    /// The interpreter of an executable script, if it is missing from the container; otherwise nil.
    func missingInterpreter(of path: String) -> String? {
        guard let head = head(of: path), head.starts(with: "#!".utf8), let interpreter = Self.interpreter(head),
            interpreter.hasPrefix("/"), !isOnRuntimeMount(interpreter), let file = hostPath(of: interpreter)
        else { return nil }
        // Ignore errors other than a missing file: on a network file system, the job's user may be able to read a file
        // that root cannot.
        do throws(SystemError) { _ = try FileSystem.readHead(file, count: 1) } catch {
            return error.isAbsent ? interpreter : nil
        }
        return nil
    }

    /// Whether a path is on a file system that is mounted only when the container starts.
    private func isOnRuntimeMount(_ path: String) -> Bool {
        let parts = path.split(separator: "/")
        return runtimeMounts.contains { parts.starts(with: $0) }
    }

    private static func interpreter(_ head: [UInt8]) -> String? {
        let line = head.dropFirst(2).prefix { $0 != UInt8(ascii: "\n") }
        return line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }.first.map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// Whether a path is a file that the user may execute.
    func isExecutable(_ path: String) -> Bool { executable(path) != nil }

    /// The host path of a file that the user may execute; otherwise nil.
    private func executable(_ path: String) -> String? {
        guard let file = hostPath(of: path), let status = FileSystem.status(file, followingLinks: true),
            status.kind == .file
        else { return nil }
        // Only one of the owner, group and other bits applies, but any of them suffices for root (path_resolution(7)).
        let groups = [user.gid] + (user.additionalGids ?? [])
        let permission: UInt32 =
            user.uid == 0
            ? 0o111 : status.user == user.uid ? 0o100 : groups.contains(status.group) ? 0o010 : 0o001
        return status.mode & permission == 0 ? nil : file
    }

    /// The first bytes of an executable file.
    private func head(of path: String) -> [UInt8]? {
        executable(path).flatMap { try? FileSystem.readHead($0, count: 256) }
    }

    /// Whether an ELF header has the same class and machine as the agent's (`e_ident` and `e_machine` in elf(5)).
    private static func isForThisProcessor(_ head: [UInt8]) -> Bool {
        head.count >= 20 && head[..<5] == agentELFHeader[..<5] && head[18..<20] == agentELFHeader[18..<20]
    }

    /// The start of the agent's own ELF header.
    static let agentELFHeader: [UInt8] = {
        let head = (try? FileSystem.readHead("/proc/self/exe", count: 20)) ?? []
        return head.count == 20 ? head : [UInt8](repeating: 0, count: 20)
    }()
}
