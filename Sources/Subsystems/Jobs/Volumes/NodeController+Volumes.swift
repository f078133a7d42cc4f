import ClusterState
import JobModel
import LinuxSystem
import Logging
import Replication

import struct Containers.ContainerID

/// The volumes for which this node runs a background task; each task removes its own entry when it ends.
struct VolumeTasks {
    /// The volumes whose quotas are watched, and whether a writer has started since the last check.
    var watched: [VolumeID: Bool] = [:]
    var deleting: Set<VolumeID> = []
}

// Enforces the quotas of volumes, and deletes the files of removed ones.
extension NodeController {
    /// Watches a volume until no container here can write it.
    func watchQuota(of id: VolumeID) {
        guard volumeTasks.watched.updateValue(true, forKey: id) == nil else { return }
        // Usage reports are sent by a separate task, so that waiting for a leader does not stop quota enforcement.
        let reports = AsyncStream<VolumeCommand>.makeStream(bufferingPolicy: .bufferingNewest(1))
        Task.detached(name: "volume.report") { [replica] in
            for await report in reports.stream {
                await bestEffort("report a volume's usage", of: id) {
                    _ = try await replica.propose(Command.volume(report))
                }
            }
        }
        Task(name: "volume.quota") {
            await enforceQuota(of: id) { reports.continuation.yield($0) }
            volumeTasks.watched[id] = nil
            reports.continuation.finish()
        }
    }

    private func folder(ofVolume id: VolumeID) async -> VolumeFolder? {
        let state = await newestState
        var volume = state.volumes[id]
        if volume == nil { volume = await replica.bestAnswer(VolumeQuery(id: id), for: node) }
        return volume.flatMap { state.folder(of: $0) }
    }

    private func writers(of id: VolumeID) -> [JobRunner] {
        runners.values.filter { $0.isRunning && $0.container?.writtenVolumes.contains(id) == true }
    }

    private func enforceQuota(of id: VolumeID, report: (VolumeCommand) -> Void) async {
        var watch = QuotaMonitor()
        var isLast = false
        while !isStopping, !isLast || volumeTasks.watched[id] == true {
            volumeTasks.watched[id] = false
            try? await Task.sleep(for: QuotaMonitor.period)
            isLast = writers(of: id).isEmpty && volumeTasks.watched[id] == false
            guard let folder = await folder(ofVolume: id) else { continue }
            if watch.hasSpace(within: folder.volume.quota) { await setFull(false, id) }
            guard
                let space = await onThread({ try? FileSystem.space(at: folder.path) }),
                watch.isDue(free: space.free, quota: folder.volume.quota, now: monotonicNow()) || isLast
            else { continue }
            let began = monotonicNow()
            guard let use = await DiskUse.of([folder.path], timeout: .seconds(3600)) else {
                logger.warning("volume.measure.failed", metadata: ["volume": "\(id)"])
                try? await Task.sleep(for: .seconds(10))
                continue
            }
            let deleted = await deletedBytes(in: id)
            // The quota may have changed meanwhile.
            guard let volume = await self.folder(ofVolume: id)?.volume, volume.number == folder.volume.number else {
                continue
            }
            let used = QuotaMonitor.chargedBytes(of: use) + deleted
            if watch.isExceeded(by: used, of: volume, cost: monotonicNow() - began, now: monotonicNow()) {
                await setFull(true, id)
            }
            let measurement = Volume.Measurement(used: used, node: node, time: now())
            var measured = volume
            measured.measurement = measurement
            if used > volume.quota { await killOverdueWriters(of: measured) }
            let change = abs(used.rawValue - volume.used.rawValue)
            if measured.state != volume.state || change > (isLast ? 0 : volume.quota.rawValue / 100) {
                report(.volumeMeasured(id: id, number: volume.number, measurement: measurement))
            }
        }
    }

    /// The size of the files that the volume's writers have deleted but still hold open, which `du` does not count.
    private func deletedBytes(in id: VolumeID) async -> ByteCount {
        let state = await newestState
        let mounts = writers(of: id).compactMap { $0.container?.key }.flatMap { key in
            (state.job(key.job)?.specification.volumes ?? []).filter { $0.name == id.name }.map { (key, $0) }
        }
        return await host.abilities.files?.deletedBytes(in: mounts) ?? .zero
    }

    /// Freezes the volume's writers, or thaws those that are frozen for it.
    private func setFull(_ isFull: Bool, _ id: VolumeID) async {
        let changed = writers(of: id).filter { $0.container?.fullVolume == (isFull ? nil : id.name) }
        guard !changed.isEmpty else { return }
        for runner in changed { runner.container?.fullVolume = isFull ? id.name : nil }
        await reconcile(changed.map(\.job))
    }

    /// Kills the writers that have been frozen for too long, or that fill the volume further while they are stopped.
    private func killOverdueWriters(of volume: Volume) async {
        let state = await newestState
        for runner in writers(of: volume.id) where runner.container?.fullVolume == volume.id.name {
            guard let key = runner.container?.key, let record = state.job(key.job) else { continue }
            let isOverdue = record.blockers.fullVolume.map { now() - $0.since > FullVolume.timeout } ?? false
            guard isOverdue || record.state == .stopping && volume.state == .locked else { continue }
            runner.container?.killCause = .volumeFull(name: volume.id.name, used: volume.used, quota: volume.quota)
            await bestEffort("kill the writer of a full volume", of: key) { [host] in
                try await host.stop(key, grace: .zero)
            }
        }
    }

    /// Starts deleting the files of the removed volumes that this node is responsible for.
    func deleteRemovedVolumes(_ state: ClusterState) {
        for volume in state.volumesToDelete(on: node) {
            guard volumeTasks.deleting.count < 8, let folder = state.folder(of: volume),
                volumeTasks.deleting.insert(volume.id).inserted
            else { continue }
            Task(name: "volume.delete") {
                do {
                    try await tryOnThread { try folder.delete() }
                    let done = VolumeCommand.volumeDeleted(id: volume.id, number: volume.number, node: node)
                    _ = try await replica.propose(Command.volume(done))
                } catch {
                    logger.warning("volume.delete.failed", metadata: ["volume": "\(volume.id)", "error": "\(error)"])
                    try? await Task.sleep(for: .seconds(30))
                }
                volumeTasks.deleting.remove(volume.id)
            }
        }
    }
}
