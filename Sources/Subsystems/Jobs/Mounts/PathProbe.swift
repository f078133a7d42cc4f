import ClusterState
import Glibc
import LinuxSystem
import ResourceSamples
import Synchronization

/// The result of checking a path on a node.
package enum PathState: Sendable, Equatable {
    case present, missing
    /// The file system at `place` hangs, has lost its server, or is in fstab and not mounted.
    case unresponsive(place: String)
    /// The automounter has not mounted `place`; it gives the same error for an unknown name and a failed server.
    case automountFailed(place: String)
    /// The job would write to the disk of an autoscaled machine, which is destroyed with the machine.
    case onMachineDisk

    /// The mount point of the faulty file system.
    var mountPoint: String? {
        switch self {
        case .present, .missing, .onMachineDisk: nil
        case .unresponsive(let place), .automountFailed(let place): place
        }
    }
}

/// Checks paths on dedicated threads with a timeout, so that a hanging mount cannot block the agent.
///
/// A blocked thread cannot be cancelled. So once a lookup has timed out, no other thread accesses that mount until the
/// lookup returns.
package final class PathProbe: Sendable {
    /// The probe of this process.
    package static let shared = PathProbe()

    private struct Lookup {
        /// The resolved prefix of the path that is being checked.
        var resolvedPrefix = "/"
        /// The mount that contains that prefix, set when the lookup times out.
        var hungMount: MountEntry?
    }

    /// With this many lookups in progress, the paths of new submissions are not checked.
    private static let concurrentLookupLimit = 64
    /// The kernel's `MAXSYMLINKS`.
    private static let linkLimit = 40
    private static let serverErrors = [ENOTCONN, ECONNABORTED, ESTALE, EIO, EHOSTDOWN, ETIMEDOUT]

    private let timeout: Duration
    private let fstab: String
    private let linkTarget: @Sendable (String) -> String?
    private let readMounts: @Sendable () throws -> [MountEntry]
    private let lookups = Mutex<[UInt64: Lookup]>([:])

    init(
        timeout: Duration = .seconds(10),
        fstab: String = "/etc/fstab",
        linkTarget: @escaping @Sendable (String) -> String? = FileSystem.linkTarget,
        readMounts: @escaping @Sendable () throws -> [MountEntry] = { try Machine.mounts() }
    ) {
        self.timeout = timeout
        self.fstab = fstab
        self.readMounts = readMounts
        self.linkTarget = linkTarget
    }

    /// Checks a path, returning within the timeout, or at once if its mount is known to hang.
    package func state(of path: String) async throws(CancellationError) -> PathState {
        let id = UInt64.random(in: 0 ... .max)
        lookups.withLock { $0[id] = Lookup() }
        let (states, sink) = AsyncStream<PathState>.makeStream()
        let timer = Task(name: "paths.timeout") {
            try await Task.sleep(for: timeout)
            if let place = markTimedOut(id) { sink.yield(.unresponsive(place: place)) }
        }
        Task(executorPreference: ThreadExecutor.shared) { [self] in
            let state = resolve(at: path, as: id)
            lookups.withLock { $0[id] = nil }
            timer.cancel()
            sink.yield(state)
        }
        for await state in states { return state }
        throw CancellationError()
    }

    /// The first path that is missing; nil if all exist, or if the check times out.
    func firstMissing(of paths: [String], within limit: Duration = .seconds(2)) async -> String? {
        guard !paths.isEmpty, lookups.withLock({ $0.values.count { $0.hungMount == nil } }) < Self.concurrentLookupLimit
        else {
            return nil
        }
        let search = Task<String?, any Error>(name: "paths.search") {
            for path in paths where try await state(of: path) == .missing { return path }
            return nil
        }
        let timer = Task(name: "paths.search.timeout") {
            try await Task.sleep(for: limit)
            search.cancel()
        }
        defer { timer.cancel() }
        return try? await search.value
    }

    /// Resolves the path one component at a time, so that a hang behind a symlink is attributed to the right mount.
    private func resolve(at path: String, as id: UInt64) -> PathState {
        let hungPaths = findHungPaths()
        let fstabMountPoints = expectedMountPoints()
        var components = path.split(separator: "/")[...]
        var resolved = "/"
        var linksLeft = Self.linkLimit
        while let name = components.popFirst(), linksLeft > 0 {
            guard name != "." else { continue }
            let place = name == ".." ? FileSystem.parent(of: resolved) : NodePath("\(resolved)/\(name)").text
            if hungPaths.contains(place) { return .unresponsive(place: place) }
            lookups.withLock { $0[id]?.resolvedPrefix = place }
            if let target = linkTarget(place) {
                components = target.split(separator: "/")[...] + components
                if target.hasPrefix("/") { resolved = "/" }
                linksLeft -= 1
            } else if fstabMountPoints.contains(place), Self.isBareMountPoint(place) {
                return .unresponsive(place: place)
            } else {
                resolved = place
            }
        }
        // Lookups may come from a cache, but statfs(2) asks the server.
        let ancestors = sequence(first: resolved) { $0 == "/" ? nil : FileSystem.parent(of: $0) }.dropFirst()
        for place in [path] + ancestors {
            do throws(SystemError) { _ = try FileSystem.space(at: place) } catch {
                // With root_squash, ask through the nearest folder that root can reach.
                if error.code == EACCES { continue }
                // autofs reports a failed mount as ENOENT, and systemd as ENODEV.
                if [ENOENT, ENODEV].contains(error.code), let entry = unmountedEntry(containing: resolved) {
                    return .automountFailed(place: entry)
                }
                if error.code == ENOENT || error.code == ENOTDIR { return .missing }
                if Self.serverErrors.contains(error.code) { return .unresponsive(place: resolved) }
            }
            break
        }
        return .present
    }

    /// The automounter's entry that contains a path, if nothing is mounted there.
    private func unmountedEntry(containing path: String) -> String? {
        guard let mount = Self.mount(of: path, in: (try? readMounts()) ?? []), mount.fileSystem == "autofs"
        else { return nil }
        guard mount.superOptions.contains("indirect") else { return mount.mountPoint }
        var entry = NodePath(path)
        entry.components = Array(entry.components.prefix(NodePath(mount.mountPoint).components.count + 1))
        return entry.text
    }

    /// The mount points in fstab.
    func expectedMountPoints() -> [String] {
        ((try? FileSystem.readText(fstab)) ?? "").split(separator: "\n").compactMap { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            guard fields.count >= 4, !fields[0].hasPrefix("#"), fields[1].hasPrefix("/") else { return nil }
            return NodePath(String(fields[1]).replacing("\\040", with: " ")).text
        }
    }

    /// Whether a folder is empty and has nothing mounted on it.
    ///
    /// A folder that contains files does not count, because its line in fstab may be outdated.
    private static func isBareMountPoint(_ place: String) -> Bool {
        (try? FileSystem.list(place, limit: 1))?.isEmpty == true
            && (try? Machine.mounts())?.contains { $0.mountPoint == place } == false
    }

    private func markTimedOut(_ id: UInt64) -> String? {
        let mounts = (try? Machine.mounts()) ?? []
        return lookups.withLock { lookups in
            guard var lookup = lookups[id] else { return nil }
            lookup.hungMount = Self.mount(of: lookup.resolvedPrefix, in: mounts)
            lookups[id] = lookup
            return Self.reportedPath(of: lookup)
        }
    }

    /// The paths that are known to hang, except on mounts that have since been unmounted or mounted over.
    private func findHungPaths() -> [String] {
        let overdue = lookups.withLock { $0.values.filter { $0.hungMount != nil } }
        guard !overdue.isEmpty, let mounts = try? Machine.mounts() else { return [] }
        return overdue.filter { Self.mount(of: $0.resolvedPrefix, in: mounts)?.id == $0.hungMount?.id }.map(
            Self.reportedPath
        )
    }

    /// The path to report as hung, normally the mount point.
    ///
    /// On the root file system or autofs only the path itself is reported, because other mounts below them may be
    /// healthy.
    private static func reportedPath(of lookup: Lookup) -> String {
        guard let mount = lookup.hungMount, mount.mountPoint != "/", mount.fileSystem != "autofs" else {
            return lookup.resolvedPrefix
        }
        return mount.mountPoint
    }

    private static func mount(of place: String, in mounts: [MountEntry]) -> MountEntry? {
        mounts.reversed().filter { NodePath($0.mountPoint).contains(NodePath(place)) }.max {
            $0.mountPoint.utf8.count < $1.mountPoint.utf8.count
        }
    }
}
