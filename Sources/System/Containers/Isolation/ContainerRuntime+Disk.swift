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
}

// Holds isolated containers to their disk limits, as ``DiskWatch`` decides.
extension ContainerRuntime {
    /// What the container takes on disk: its writable layer, its logs, and deleted files that it keeps open.
    ///
    /// Reads the whole layer, so not for every second.
    package func diskUse(of id: ContainerID) async throws -> ByteCount {
        let folder = try existingFolder(of: id)
        // du(1) counts hard links once, and knows no limit on the length of paths. It goes on when files vanish.
        let result = try await Tool("du").run(
            ["--summarize", "--total", "--block-size=1", folder.upper, folder.logs],
            timeout: .seconds(60)
        )
        let total = result.outputText.split(separator: "\n").last.flatMap { Int64($0.prefix(while: \.isNumber)) }
        let processes = (try? cgroup(of: id).processes()) ?? []
        return await .bytes(total ?? 0) + onThread { Self.deletedBytes(heldBy: processes) }
    }

    private static func deletedBytes(heldBy processes: [Int32]) -> ByteCount {
        var blocks: [UInt64: Int64] = [:]
        for process in processes {
            guard let root = try? HeldFile("/proc/\(process)/root").mount else { continue }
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
            disk.watch.add(id, limit: isolation.diskLimit)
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
        guard let space = try? FileSystem.space(at: configuration.containersFolder),
            disk.withLock({ $0.watch.isDue(free: space.available, total: space.total, now: .now) })
        else { return true }
        var uses: [ContainerID: ByteCount] = [:]
        for id in disk.withLock({ $0.watch.containers }) { uses[id] = try? await diskUse(of: id) }
        for excess in disk.withLock({ $0.watch.excesses(among: uses, free: space.available, total: space.total) }) {
            // In a link, which needs no free block.
            let note = "\(excess.used.rawValue) \(excess.limit.map { "\($0.rawValue)" } ?? "none")"
            try? FileSystem.link(folder(of: excess.id).diskMark, to: note)
            try? await kill(excess.id)
        }
        return true
    }
}

extension ContainerFolder {
    /// Why the container was killed for its use of the disk; nil when it was not.
    func readDiskExcess() -> DiskExcess? {
        guard let numbers = FileSystem.linkTarget(diskMark)?.split(separator: " ").compactMap({ Int64($0) }),
            let used = numbers.first
        else { return nil }
        return DiskExcess(used: .bytes(used), limit: numbers.dropFirst().first.map { .bytes($0) })
    }
}
