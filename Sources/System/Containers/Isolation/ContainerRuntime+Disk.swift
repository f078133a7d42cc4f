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
    func watchDisk(of id: ContainerID, _ isolation: ContainerIsolation?) {
        guard let isolation else { return }
        disk.withLock { disk in
            disk.watch.add(id, of: isolation.owner, limit: isolation.diskLimit)
            disk.inodes.add(id, of: isolation.owner, limit: nil)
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
        if space.freeFiles < space.reserve.files { await checkInodes(space) }
        guard disk.withLock({ $0.watch.isDue(free: space.available, total: space.total, now: .now) }) else {
            return true
        }
        var uses: [ContainerID: ByteCount] = [:]
        for id in disk.withLock({ $0.watch.containers }) { uses[id] = try? await diskUse(of: id) }
        for excess in disk.withLock({ $0.watch.excesses(among: uses, free: space.available, total: space.total) }) {
            await kill(excess.id, for: DiskExcess(used: excess.used, limit: excess.limit))
        }
        return true
    }

    /// Applies the disk space rules to inodes, by counting each inode as a fixed number of bytes.
    private func checkInodes(_ space: FileSystem.Space) async {
        func weight(_ files: Int64) -> ByteCount { .bytes(files * DiskUse.bytesPerFile) }
        let free = weight(space.freeFiles)
        let total = weight(space.totalFiles)
        guard disk.withLock({ $0.inodes.isDue(free: free, total: total, now: .now) }) else { return }
        var uses: [ContainerID: DiskUse] = [:]
        for id in disk.withLock({ $0.inodes.containers }) {
            guard let layer = try? folder(of: id).upper else { continue }
            let paths = [layer] + extraFolders(of: id) + [isolation(of: id)?.buildCache?.folder].compactMap(\.self)
            // A count that times out implies very many files, so charge the container with all used inodes.
            uses[id] = await DiskUse.of(paths) ?? DiskUse(bytes: 0, files: space.totalFiles - space.freeFiles)
        }
        let weights = uses.mapValues { weight($0.files) }
        for excess in disk.withLock({ $0.inodes.excesses(among: weights, free: free, total: total) }) {
            let use = uses[excess.id] ?? .zero
            await kill(excess.id, for: DiskExcess(used: .bytes(use.bytes), fileCount: use.files))
        }
    }

    private func kill(_ id: ContainerID, for excess: DiskExcess) async {
        let numbers = [excess.used.rawValue, excess.limit?.rawValue, excess.fileCount]
        let note = numbers.map { $0.map(String.init) ?? "none" }.joined(separator: " ")
        // Store the reason as the target of a symlink, which needs no data block and so works on a full disk.
        bestEffort("record a disk excess", of: id) { try FileSystem.link(folder(of: id).diskExcessMarker, to: note) }
        await bestEffort("enforce a disk limit", of: id) { try await kill(id) }
    }
}

extension ContainerFolder {
    /// Why the container was killed for its use of the disk; nil when it was not.
    func readDiskExcess() -> DiskExcess? {
        guard let numbers = FileSystem.linkTarget(diskExcessMarker)?.split(separator: " ").map({ Int64($0) }),
            numbers.count == 3, let used = numbers[0]
        else { return nil }
        return DiskExcess(used: .bytes(used), limit: numbers[1].map { .bytes($0) }, fileCount: numbers[2])
    }
}
