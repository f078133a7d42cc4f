package import JobModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Why a container was killed for its use of the disk.
package struct DiskExcess: Sendable, Equatable, Codable {
    /// What its files and log took.
    package var used: ByteCount
    /// What they may take; nil when the node's disk was nearly full.
    package var limit: ByteCount?
    /// How many files it had; nil unless the disk lacked inodes.
    package var fileCount: Int64?
}

// Holds isolated containers to their disk limits, as ``DiskWatch`` decides.
extension ContainerRuntime {
    /// What the container takes on disk: its writable layer, its logs, and deleted files that it keeps open.
    ///
    /// Reads the whole layer, so not for every second.
    package func diskUse(of id: ContainerID) async throws -> ByteCount {
        let folder = try existingFolder(of: id)
        let total = await DiskUse.bytes(of: [folder.upper, folder.logs])
        // Output that is also in the log counts once.
        let streams = max(.zero, folder.streams.size - Self.sizeOfFiles(in: folder.logs))
        return await .bytes(total ?? 0) + streams + deletedBytes(in: [(id, "")])
    }

    /// The space of deleted files that containers keep open in these mounts; a file counts once.
    package func deletedBytes(in mounts: [(container: ContainerID, target: String)]) async -> ByteCount {
        let processes = mounts.flatMap { id, target in ((try? group(of: id).processes()) ?? []).map { ($0, target) } }
        return await onThread { Self.deletedBytes(heldBy: processes) }
    }

    private static func deletedBytes(heldBy processes: [(Int32, String)]) -> ByteCount {
        var blocks: [UInt64: Int64] = [:]
        for (process, target) in processes {
            guard let root = try? HeldFile("/proc/\(process)/root\(target)").mount else { continue }
            for folder in ["/proc/\(process)/fd", "/proc/\(process)/map_files"] {
                for link in ((try? FileSystem.list(folder)) ?? []).map({ "\(folder)/\($0)" })
                where FileSystem.linkTarget(link)?.hasSuffix(" (deleted)") != false {
                    var raw = stat()
                    guard (try? HeldFile(link).mount) == root, unsafe stat(link, &raw) == 0, raw.st_nlink == 0
                    else { continue }
                    blocks[UInt64(raw.st_ino)] = Int64(raw.st_blocks)
                }
            }
        }
        return .bytes(blocks.values.reduce(0, +) * 512)
    }

    /// Watches a container that runs, if it is isolated; one task serves all, and ends with the last.
    func watchDisk(of id: ContainerID, _ isolation: ContainerIsolation?) {
        guard let isolation else { return }
        disk.withLock { disk in
            disk.watch.add(id, of: isolation.owner, limit: isolation.diskLimit)
            disk.inodes.add(id, of: isolation.owner, limit: nil)
            guard !disk.isRunning else { return }
            disk.isRunning = true
            Task.detached(name: "container.disk") { [weak self] in
                repeat { try? await Task.sleep(for: DiskWatch.period) } while await self?.checkDisk() == true
            }
        }
    }

    /// Says whether there is anything left to watch.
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

    /// The same rules with each inode counted as an amount of space.
    private func checkInodes(_ space: FileSystem.Space) async {
        func weight(_ files: Int64) -> ByteCount { .bytes(files * DiskUse.bytesPerFile) }
        let free = weight(space.freeFiles)
        let total = weight(space.totalFiles)
        guard disk.withLock({ $0.inodes.isDue(free: free, total: total, now: .now) }) else { return }
        var uses: [ContainerID: DiskUse] = [:]
        for id in disk.withLock({ $0.inodes.containers }) {
            guard let layer = try? folder(of: id).upper else { continue }
            // Only very many files cannot be counted in time.
            uses[id] = await DiskUse.of([layer]) ?? DiskUse(bytes: 0, files: space.totalFiles - space.freeFiles)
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
        // In a link, which needs no free block.
        try? FileSystem.link(folder(of: id).diskMark, to: note)
        try? await kill(id)
    }
}

extension ContainerFolder {
    /// Why the container was killed for its use of the disk; nil when it was not.
    func readDiskExcess() -> DiskExcess? {
        guard let numbers = FileSystem.linkTarget(diskMark)?.split(separator: " ").map({ Int64($0) }),
            numbers.count == 3, let used = numbers[0]
        else { return nil }
        return DiskExcess(used: .bytes(used), limit: numbers[1].map { .bytes($0) }, fileCount: numbers[2])
    }
}
