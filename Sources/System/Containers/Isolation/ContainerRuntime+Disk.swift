package import JobModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Why a container was killed for its use of the disk.
package struct DiskExcess: Sendable, Equatable, Codable {
    /// The space that the container's files and logs used.
    package var used: ByteCount
    /// The container's disk limit; nil if it was killed because the node's disk was nearly full.
    package var limit: ByteCount?
    /// The container's number of files; nil unless the disk ran out of inodes.
    package var fileCount: Int64?
    /// Whether something else had filled the disk, so that the job is not to blame.
    package var isNodeFault = false
}

// Enforces the disk limits of isolated containers, as ``DiskMonitor`` decides.
extension ContainerRuntime {
    /// Measures a container's disk use: its writable layer, its logs, and deleted files that it keeps open.
    ///
    /// This walks the whole layer, so it is too slow for frequent calls.
    package func diskUse(of id: ContainerID) async throws -> ByteCount {
        let folder = try existingFolder(of: id)
        let total = await DiskUse.bytes(of: [folder.upper, folder.logs] + extraFolders(of: id))
        // The recorded stdout and stderr duplicate the log, so count only their size beyond the log's.
        let streams = max(.zero, folder.streams.size - Self.sizeOfFiles(in: folder.logs))
        let deleted = await deletedBytes(in: [(id, "")] + sharedFolderMounts(of: id))
        let unmeasured = freeSpace.map { deletedFileScans.unmeasuredBytes(of: id, free: $0) } ?? .zero
        var cached = ByteCount.zero
        if let cache = isolation(of: id)?.buildCache {
            cached = max(.zero, .bytes(await DiskUse.bytes(of: [cache.folder]) ?? 0) - cache.sizeBefore)
        }
        return .bytes(total ?? 0) + streams + deleted + unmeasured + cached
    }

    private var freeSpace: ByteCount? { try? FileSystem.space(at: configuration.containersFolder).available }

    /// The size of the deleted files that containers keep open in these mounts, counting each file once.
    package func deletedBytes(in mounts: [(container: ContainerID, target: String)]) async -> ByteCount {
        await onThread { [self] in
            var deleted = DeletedFiles()
            for (id, target) in mounts {
                // In the job's other containers the target is no mount point, but a path that they control.
                let own: (any ProcessGroup)? = target.isEmpty ? nil : mainCgroup(of: id)
                guard let container = try? folder(of: id), let specification = try? container.readSpecification(),
                    let processes = try? (own ?? group(of: id)).processes()
                else { continue }
                if !specification.nestsContainers {
                    deleted.add(heldBy: processes, in: target)
                } else if let first = container.readProcess()?.identity.pid {
                    let found = try? deletedFileScans.result(for: id, target: target, free: freeSpace ?? .zero) {
                        var files = DeletedFiles()
                        files.add(heldBy: processes, inCopiesOf: target, of: first)
                        return files
                    }
                    if let found { deleted.add(found) }
                }
            }
            return deleted.size
        }
    }

    /// Starts monitoring an isolated container; one task monitors all of them, and ends when none is left.
    ///
    /// `isNew` is false for a restored or adopted container, whose files are not growth.
    func watchDisk(of id: ContainerID, _ isolation: ContainerIsolation?, isNew: Bool = false) {
        guard let isolation else { return }
        let space = isNew ? try? FileSystem.space(at: configuration.containersFolder) : nil
        disk.withLock { disk in
            disk.watch.add(id, of: isolation.owner, limit: isolation.diskLimit, free: space?.available)
            disk.inodes.add(id, of: isolation.owner, limit: nil, free: space.map { Self.weight($0.freeFiles) })
            guard !disk.isRunning else { return }
            disk.isRunning = true
            Task.detached(name: "container.disk") { [weak self] in
                repeat { try? await Task.sleep(for: DiskMonitor.period) } while await self?.checkDisk() == true
            }
        }
    }

    /// Runs one check, and returns whether any container is still monitored.
    private func checkDisk() async -> Bool {
        let containers = disk.withLock { disk in
            disk.isRunning = !disk.watch.containers.isEmpty
            return disk.watch.containers
        }
        guard !containers.isEmpty else { return false }
        guard let space = try? FileSystem.space(at: configuration.containersFolder) else { return true }
        let inodes = (free: Self.weight(space.freeFiles), total: Self.weight(space.totalFiles))
        if space.freeFiles >= space.reserve.files {
            disk.withLock { $0.inodes.noteRoom(free: inodes.free) }
        } else if disk.withLock({ $0.inodes.isDue(free: inodes.free, total: inodes.total, now: .now) }) {
            await checkInodes(space)
        }
        if disk.withLock({ $0.watch.isDue(free: space.available, total: space.total, now: .now) }) {
            await checkSpace(space)
        }
        return true
    }

    /// Measures the containers and kills those in excess; also judges `failed`, a container that has just exited.
    private func checkSpace(_ space: FileSystem.Space, failed: ContainerID? = nil) async {
        var uses: [ContainerID: ByteCount] = [:]
        for id in disk.withLock({ $0.watch.containers }) { uses[id] = try? await diskUse(of: id) }
        let excesses = disk.withLock { $0.watch.judge(uses, failed: failed, free: space.available, total: space.total) }
        for excess in excesses {
            await kill(
                excess.id,
                for: DiskExcess(used: excess.used, limit: excess.limit, isNodeFault: excess.isNodeFault)
            )
        }
    }

    /// Applies the rules for space to inodes, by counting each inode as a fixed number of bytes.
    private func checkInodes(_ space: FileSystem.Space, failed: ContainerID? = nil) async {
        var uses: [ContainerID: DiskUse] = [:]
        for id in disk.withLock({ $0.inodes.containers }) {
            guard let layer = try? folder(of: id).upper else { continue }
            let paths = [layer] + extraFolders(of: id) + [isolation(of: id)?.buildCache?.folder].compactMap(\.self)
            // A count that times out implies very many files, so charge the container with all used inodes.
            uses[id] = await DiskUse.of(paths) ?? DiskUse(bytes: 0, files: space.totalFiles - space.freeFiles)
        }
        let weights = uses.mapValues { Self.weight($0.files) }
        let excesses = disk.withLock {
            $0.inodes.judge(
                weights,
                failed: failed,
                free: Self.weight(space.freeFiles),
                total: Self.weight(space.totalFiles)
            )
        }
        for excess in excesses {
            let use = uses[excess.id] ?? .zero
            await kill(
                excess.id,
                for: DiskExcess(used: .bytes(use.bytes), fileCount: use.files, isNodeFault: excess.isNodeFault)
            )
        }
    }

    private static func weight(_ files: Int64) -> ByteCount { .bytes(files * DiskUse.bytesPerFile) }

    private func kill(_ id: ContainerID, for excess: DiskExcess) async {
        bestEffort("record a disk excess", of: id) { try folder(of: id).record(excess) }
        guard (try? recordedExit(of: id)) == nil else { return }
        await bestEffort("enforce a disk limit", of: id) { try await kill(id) }
    }

    /// Whether writes to the file system at `path` fail for lack of space or inodes.
    package static func isDiskExhausted(at path: String) -> Bool {
        (try? FileSystem.space(at: path))?.isExhausted == true
    }

    /// Attributes a program's exit to the disk, if that has no space or no inodes left.
    ///
    /// A program can use up the reserve between two checks, and then ends before anybody kills it. Exit code 0 proves
    /// nothing then, because many programs ignore failed writes.
    func blamingExhaustedDisk(
        for exit: ContainerExit,
        of id: ContainerID,
        in folder: ContainerFolder
    ) async -> ContainerExit {
        guard let space = try? FileSystem.space(at: configuration.containersFolder),
            !exit.isSuccess || space.isExhausted, folder.readRecord()?.isolation != nil
        else { return exit }
        if case .code = exit.cause, exit.diskExcess == nil {
            if space.lacksInodes {
                await checkInodes(space, failed: id)
            } else if space.lacksBlocks {
                await checkSpace(space, failed: id)
            }
        }
        if space.lacksInodes {
            // Keeping the log needs an inode before the layer is deleted.
            for path in [folder.runtimeLog, folder.criuWork, folder.stagedBundle] { try? FileSystem.removeAll(path) }
        }
        var explained = exit
        explained.diskExcess = folder.readDiskExcess()
        return explained
    }
}

extension FileSystem.Space {
    fileprivate var lacksInodes: Bool { freeFiles < min(16, reserve.files) }
    fileprivate var lacksBlocks: Bool { available.rawValue < min(256 << 10, reserve.bytes) }
    fileprivate var isExhausted: Bool { lacksInodes || lacksBlocks }
}

extension DiskMonitor {
    /// The containers to kill, and the verdict on `failed` unless it is among them.
    fileprivate mutating func judge(
        _ uses: [ContainerID: ByteCount],
        failed: ContainerID?,
        free: ByteCount,
        total: ByteCount
    ) -> [Excess] {
        excesses(among: uses, free: free, total: total)
            + [failed.flatMap { verdict(on: $0, free: free, total: total) }].compactMap(\.self)
    }
}

extension ContainerFolder {
    private static let excessPrefix = "disk-excess "

    /// Stores the first reason as the new name of a file that has served its purpose, which needs no block or inode.
    func record(_ excess: DiskExcess) throws {
        guard readDiskExcess() == nil else { return }
        let numbers = [excess.used.rawValue, excess.limit?.rawValue, excess.fileCount, excess.isNodeFault ? 1 : 0]
        let name = Self.excessPrefix + numbers.map { $0.map(String.init) ?? "none" }.joined(separator: " ")
        try FileSystem.move(shimSpecification, to: "\(path)/\(name)", durably: false)
    }

    /// Why the container was killed for its use of the disk; nil when it was not.
    func readDiskExcess() -> DiskExcess? {
        let name = (try? FileSystem.list(path))?.first { $0.hasPrefix(Self.excessPrefix) }
        guard let numbers = name?.split(separator: " ").dropFirst().map({ Int64($0) }), numbers.count == 4,
            let used = numbers[0]
        else { return nil }
        return DiskExcess(
            used: .bytes(used),
            limit: numbers[1].map { .bytes($0) },
            fileCount: numbers[2],
            isNodeFault: numbers[3] == 1
        )
    }
}
