import ClusterState
import JobModel

extension RandomCluster {
    func trashCommand() -> TrashCommand? {
        guard let item = dice.pickIfAny(state.trash.items), !dice.oneIn(6) else {
            guard let job = anyJob(preferring: { $0.keepsCheckpoint }) else { return .expireTrash(time: now) }
            guard job.keepsCheckpoint, job.isContinuable else {
                let node = job.node ?? NodeID(rawValue: "gone")
                let path = "/out/\(dice.name)"
                return .trashResult(
                    ReplacedResult(job: job.id, node: node, origin: "/out", path: path, size: dice.bytes, time: now)
                )
            }
            var output = RemovedOutput(name: job.specification.name, owner: job.submitter)
            output.checkpoints = [job.id]
            output.folders = job.node.map { [KeptFolder(id: "\(job.id)-1", node: $0)] } ?? []
            return .trashOutput(output, by: job.submitter, time: now)
        }
        switch dice.below(6) {
        case 0: return .emptyTrash(items: [item.number], by: item.owner, time: now)
        case 1: return .expireTrash(time: now)
        default:
            let name = item.kind == .volume && dice.oneIn(2) ? dice.name : nil
            return .restoreFromTrash(item: item.number, name: name, by: item.owner, isAdministrator: false, time: now)
        }
    }
}

extension Invariant {
    static let ofTrash: [Self] = [
        .cluster("a version's files are deleted only from the trash, or for a withdrawal") { step in
            guard step.before.has(.trash), step.before.datasets != step.state.datasets else { return true }
            return step.before.datasets.all.flatMap(\.versions).filter(\.keepsFiles).allSatisfy { old in
                guard let new = step.state.datasets[old.id] else { return false }
                // Pruning deletes uploads and fetched results, which have copies outside the cluster.
                let isPruned = old.id.name.isPersonal && (old.job == nil || old.readers.contains(old.creator))
                return new.keepsFiles || new.withdrawal != nil || old.isInTrash || isPruned
            }
        },
        .cluster("a volume's files are deleted only from the trash") { step in
            guard step.before.has(.trash), step.before.volumes != step.state.volumes else { return true }
            return step.state.volumes.all.filter { $0.state == .removing }.allSatisfy { new in
                step.before.volumes.all.first { $0.number == new.number }?.isRemoved != false
            }
        },
        .cluster("a secret that is removed or overwritten is in the trash") { step in
            guard step.before.has(.trash), step.before.secrets != step.state.secrets else { return true }
            return step.before.secrets.all.filter { !$0.owner.rawValue.contains(":") }.allSatisfy { old in
                step.state.secrets.secret(old.name, of: old.owner)?.time == old.time
                    || step.state.trash.secrets.contains { $0.secret == old }
            }
        },
        .cluster("an item leaves the trash only at its time, or for a reason in the audit log") { step in
            guard step.before.trash != step.state.trash else { return true }
            let entries = step.state.audit.filter { $0.sequence > step.before.audit.last?.sequence ?? 0 }
            return step.before.trash.items.filter { step.state.trash[$0.number] == nil }.allSatisfy { item in
                entries.contains { entry in
                    if entry.what.hasPrefix("The time in the trash") { return item.expires <= entry.time }
                    return entry.kind == .trashChanged || item.kind == .secret && entry.what.hasPrefix("Secret")
                        || item.kind == .volume && entry.what.hasPrefix("Storage")
                }
            }
        },
        .cluster("the trash lists exactly the versions and volumes that are marked for it") { step in
            guard
                step.before.trash != step.state.trash || step.before.datasets != step.state.datasets
                    || step.before.volumes != step.state.volumes
            else { return true }
            var versions: [DatasetVersionID] = []
            var volumes: Set<VolumeID> = []
            for item in step.state.trash.items {
                if case .volume(let id) = item.content { volumes.insert(id) }
                guard case .dataset(let settings, let numbers) = item.content else { continue }
                versions += numbers.map { DatasetVersionID(settings.name, $0) }
            }
            let marked = step.state.datasets.all.flatMap(\.versions).filter { $0.isInTrash }
            return versions.sorted() == marked.map(\.id).sorted() && marked.allSatisfy { $0.withdrawal == nil }
                && volumes == Set(step.state.volumes.all.filter { $0.state == .trashed }.map(\.id))
        },
        .job("a discarded call that is kept can be found in the trash") { job, state in
            job.call?.phase != .trashed
                || state.trash.items.contains { item in
                    if case .messages(_, let calls) = item.content { calls.contains(job.id) } else { false }
                }
        },
        .cluster("a secret in the trash keeps its key") { step in
            step.state.trash.secrets.allSatisfy { step.state.checkpointKey($0.secret.key) != nil }
        },
        .job("removed work that is kept can be found in the trash") { job, state in
            guard job.isInTrash, let root = state.job(job.parent ?? job.id), root.state.isFinal else { return true }
            let whole = root.flow?.removal?.stack ?? root.id
            return state.job(whole)?.state.isFinal == false
                || state.trash.items.contains { $0.content == .work(job: whole) }
        },
        .cluster("a removed service or function is kept") { step in
            step.jobs.allSatisfy { job in
                guard step.before.has(.trash), let old = job.old, old.role == .service || old.role == .function,
                    !old.state.isFinal, old.request == nil, job.new.request != nil
                else { return true }
                return job.new.flow?.removal != nil
            }
        },
    ]
}
