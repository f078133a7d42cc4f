import ClusterState
import JobModel

extension RandomCluster {
    func checkpointAdoption(for job: JobRecord) -> CheckpointCommand {
        let entries = (0...dice.below(3)).map { _ in
            CatalogEntry(
                generation: CheckpointGeneration(rawValue: dice.value(UInt32(1 + dice.below(6)), or: 0, .max)),
                taken: now - .seconds(dice.below(100)),
                node: anyNode,
                incarnation: job.incarnation,
                frozen: .seconds(1),
                total: .seconds(2),
                raw: .mebibytes(8),
                stored: .mebibytes(1),
                consumed: job.progress.ledger.total,
                completedIterations: 0,
                seal: ImageEncryptionInfo(key: 1, digest: dice.digest)
            )
        }
        return .adoptCheckpoints(CheckpointAdoption(job: job.id, entries: entries, by: admin, time: now))
    }

    func versionAdoption(of content: DatasetContent, in name: DatasetID) -> DatasetCommand {
        let dataset = state.datasets[name] ?? Dataset(name: name, owner: dice.user, created: now)
        let note = DatasetSidecar(content, of: dataset, created: now, sites: dataset.sites)
        return .adoptDatasetVersion(note, holders: [anyNode], by: admin, time: now)
    }

    func volumeAdoption(_ id: VolumeID) -> VolumeCommand {
        let measurement = Volume.Measurement(used: dice.bytes, node: anyNode, time: now)
        return .adoptVolume(
            id: id,
            number: dice.value(3, or: 0, .max),
            storage: "a",
            measurement: measurement,
            by: admin
        )
    }

    func repointedStorage() -> VolumeCommand {
        var storage = state.volumes.storage("a") ?? VolumeStorage(name: "a", path: "/storage")
        storage.nodes.sites = [dice.site]
        return .repointVolumeStorage(storage: storage, by: admin, time: now)
    }
}

extension Invariant {
    static let ofUnknownData: [Self] = [
        .cluster("a state that is restored from before a command deletes no checkpoint that the command adds") { step in
            step.jobs.allSatisfy { job in
                job.new.checkpoints.good.filter { job.old?.checkpoint($0.generation) == nil }.allSatisfy { entry in
                    var restored = step.before
                    restored.begin(Recovery(lineage: 7, node: entry.node, time: entry.taken), member: 999)
                    return restored.verdict(on: entry, of: job.new, on: entry.node) != .deleted
                }
            }
        },
        .job("a holder keeps its checkpoint") { job, state in
            job.checkpoints.catalog.allSatisfy { entry in
                entry.holders.allSatisfy { state.verdict(on: entry, of: job, on: $0) == .wanted }
            }
        },
        .cluster("no two volumes have one folder") { step in
            step.before.volumes == step.state.volumes
                || step.state.volumes.folderNames.count == step.state.volumes.all.count
        },
    ]
}

extension ClusterState {
    fileprivate func verdict(on entry: CatalogEntry, of job: JobRecord, on node: NodeID) -> DataVerdict {
        verdict(onCheckpoint: entry.generation, of: job.id, taken: entry.taken, on: node, wasKnown: false)
    }
}
