package import JobModel

// How things get into the trash, and how they are destroyed. Only `destroy` lets nodes delete what a user has removed.
extension ClusterState {
    /// The most items that expire in one command, so that it does not delay other commands.
    private static let expiryLimit = 500

    mutating func accept(_ command: TrashCommand) throws(Refusal) -> Acceptance {
        var acceptance = Acceptance()
        switch command {
        case .restoreFromTrash(let number, let name, let user, let isAdministrator, let time):
            var state = self
            acceptance = try state.restore(number, as: name, by: user, isAdministrator: isAdministrator, at: time)
            self = state
        case .emptyTrash(let numbers, let user, let time):
            let items = Set(numbers).sorted().compactMap { trash[$0] }
            destroy(items, "Emptied the trash of", by: user, at: time, into: &acceptance)
        case .expireTrash(let time):
            let items = Array(trash.items.filter { $0.expires <= time }.prefix(Self.expiryLimit))
            destroy(items, "The time in the trash is over for", by: nil, at: time, into: &acceptance)
        case .trashOutput(let output, let user, let time):
            try trash.requireCapacity(for: output.owner)
            add(output, by: user, at: time)
        case .trashResult(let result): try add(result)
        case .trashVolumeFiles(let access, let time):
            let old = try volume(for: access, at: time)
            let kept: Volume
            switch access.purpose {
            case .restore: kept = try volumes.addToTrash(forFilesOf: old, at: time)
            case .put: kept = try volumes.collectOverwrittenFile(of: old, at: time)
            default: throw Refusal(.invalid, "That access replaces no files.")
            }
            if !trash.items.contains(where: { $0.content == .volume(id: kept.id) }) {
                add(kept, by: old.id.owner, at: time)
            }
            trash.update(volume: kept.id) { item in
                item.isOverwritten = true
                item.expires = max(item.expires, time + TrashItem.lifetime)
            }
        case .resealTrashedSecret(let number, let secret):
            guard let index = trash.index(of: number),
                case .secret(let old, let wasReplaced) = trash.items[index].content,
                old.owner == secret.owner, old.name == secret.name, checkpointKey(secret.key)?.isPerJob == true
            else { throw Refusal(.stale, "That secret has left the trash, or the key cannot encrypt it.") }
            trash.items[index].content = .secret(value: secret, wasReplaced: wasReplaced)
        }
        return acceptance
    }

    // MARK: Removing

    /// Refuses to create work while its owner's trash is full, because its removal must never be refused.
    func requireTrashCapacity(for command: Command) throws(Refusal) {
        guard !trash.items.isEmpty else { return }
        switch command {
        case .service(.applyService(let submission, _)), .function(.applyFunction(let submission, _, _)):
            try trash.requireCapacity(for: submission.submitter)
        case .checkpoint(let command):
            if let owner = command.removal.flatMap({ job($0.job) })?.submitter { try trash.requireCapacity(for: owner) }
        case .function(.retryOrDiscardCalls(let id, _, false, _, _)):
            if let owner = job(id)?.submitter { try trash.requireCapacity(for: owner) }
        case .service(.applyStack(let file)): try trash.requireCapacity(for: file.owner)
        case .secret(.setSecret(let secret)):
            try trash.requireCapacity(for: secret.owner)
            try trash.requireSecretCapacity(for: secret.owner)
        default: break
        }
    }

    /// Applies a command for secrets, and keeps the value that it removes or overwrites.
    mutating func accept(_ command: SecretCommand) throws(Refusal) -> Acceptance {
        let before = secrets
        let acceptance = try secrets.apply(command, keys: keys, audit: &auditLog)
        guard has(.trash) else { return acceptance }
        if case .setSecret(let new) = command, let old = before.secret(new.name, of: new.owner) {
            trash.add(old, wasReplaced: true, by: new.owner, at: new.time)
        }
        // What the cluster removes itself, such as a CA that is taken offline, must really be gone.
        if case .removeSecret(let name, let owner, let user, let time) = command, !user.rawValue.contains(":"),
            let old = before.secret(name, of: owner)
        {
            trash.add(old, wasReplaced: false, by: user, at: time)
        }
        return acceptance
    }

    /// Applies a command for checkpoints, and lists the one that it removes.
    mutating func accept(_ command: CheckpointCommand) throws(Refusal) -> Acceptance {
        guard let removal = command.removal else { return try jobTable.apply(command, in: context) }
        let before = job(removal.job)
        let acceptance = try jobTable.apply(command, in: context)
        guard let job = job(removal.job),
            let entry = job.checkpoints.catalog.first(where: {
                $0.state == .trashed && before?.checkpoint($0.generation)?.state == .complete
            })
        else { return acceptance }
        let content = TrashItem.Content.checkpoint(job: job.id, generation: entry.generation)
        var item = TrashItem(
            .checkpoint,
            job.activityName,
            of: job.submitter,
            content,
            by: removal.by,
            at: removal.time
        )
        item.size = entry.stored
        item.expires = min(item.expires, job.checkpointKeptUntil ?? item.expires)
        item.sources = (job.datasets?.inputs ?? []).map { DatasetReference($0.name, $0.number) }
        trash.add(item)
        return acceptance
    }

    /// Applies a command for functions, and lists the messages of the calls that it discards.
    mutating func accept(_ command: FunctionCommand) throws(Refusal) -> Acceptance {
        let acceptance = try jobTable.apply(command, in: context)
        guard case .retryOrDiscardCalls(let id, _, false, let user, let time) = command, let function = job(id),
            case let calls = jobTable.trashedCalls(among: acceptance.changed), !calls.isEmpty
        else { return acceptance }
        let content = TrashItem.Content.messages(function: id, calls: calls.map(\.id))
        trash.add(TrashItem(.messages, function.activityName, of: function.submitter, content, by: user, at: time))
        return acceptance
    }

    /// The trash without the checkpoints and messages that have gone with their jobs and functions.
    package var restorableTrash: TrashTable {
        var table = trash
        table.items.removeAll { item in
            switch item.content {
            case .checkpoint(let id, let generation): job(id)?.checkpoint(generation)?.state != .trashed
            case .messages(_, let calls): jobTable.trashedCalls(among: calls).isEmpty
            case .dataset, .volume, .work, .secret, .output, .result: false
            }
        }
        return table
    }

    mutating func removeVolume(_ id: VolumeID, by user: UserID, at time: Timestamp) throws(Refusal) {
        guard has(.trash), volumes[id]?.state != .removing else { return try volumes.remove(id, at: time) }
        let volume = try volumes.moveToTrash(id, at: time)
        add(volume, by: user, at: time)
    }

    private mutating func add(_ volume: Volume, by user: UserID, at time: Timestamp) {
        var item = TrashItem(.volume, volume.givenName, of: volume.id.owner, .volume(id: volume.id), by: user, at: time)
        item.size = volume.used
        trash.add(item)
    }

    /// Drops the items of the volumes that were forgotten with their storage.
    mutating func dropForgottenVolumes() {
        trash.items.removeAll { [volumes] item in
            if case .volume(let id) = item.content { volumes[id] == nil } else { false }
        }
    }

    /// Brings the trash into line with the catalog, after a removal or a withdrawal.
    mutating func reconcileTrashedData(by user: UserID?, at time: Timestamp, into acceptance: inout Acceptance) {
        guard has(.trash) else { return }
        var listed = Set<DatasetVersionID>()
        var emptied: [TrashItem] = []
        for (index, item) in trash.items.enumerated() {
            guard case .dataset(let settings, let numbers) = item.content else { continue }
            let dataset = datasets[settings.name]
            let kept = numbers.compactMap { dataset?.version($0) }.filter { $0.isInTrash }
            listed.formUnion(kept.map(\.id))
            trash.items[index].content = .dataset(settings: settings, versions: kept.map(\.id.number))
            trash.items[index].size = Self.size(of: kept)
            if kept.isEmpty { emptied.append(trash.items[index]) }
        }
        let withdrawn = trash.items.filter { item in item.sources.contains { isWithdrawn($0, since: item.removed) } }
        destroy(emptied + withdrawn, "A withdrawal emptied the trash of", by: user, at: time, into: &acceptance)
        for dataset in datasets.all {
            let new = dataset.versions.filter { $0.isInTrash && !listed.contains($0.id) }
            // The versions of a removed dataset form one item.
            for versions in dataset.removed == nil ? new.map({ [$0] }) : [new] {
                guard let newest = versions.last else { continue }
                var item = TrashItem(
                    newest.image == nil ? .dataset : .image,
                    dataset.removed == nil ? newest.id.description : dataset.name.rawValue,
                    of: dataset.owner,
                    .dataset(settings: dataset.withoutContent, versions: versions.map(\.id.number)),
                    by: user,
                    at: time
                )
                item.size = Self.size(of: versions)
                trash.add(item)
            }
        }
    }

    private static func size(of versions: [DatasetVersion]) -> ByteCount {
        versions.filter { $0.content.origin == .stored }.reduce(.zero) { $0 + $1.content.size }
    }

    /// Whether a version is withdrawn; without a number, whether any version has been since `time`.
    private func isWithdrawn(_ source: DatasetReference, since time: Timestamp) -> Bool {
        guard let dataset = datasets[source.name] else { return false }
        if let number = source.number { return dataset.version(number)?.withdrawal != nil }
        return dataset.versions.contains { version in version.withdrawal.map { $0.time >= time } ?? false }
    }

    /// Lists the services, stacks, workspaces and functions whose removal has just finished, and replaced definitions.
    mutating func collectRemovedWork(after acceptance: inout Acceptance) {
        guard count(of: .inTrash) > 0 else { return }
        let ended = Set(acceptance.changed).sorted().compactMap(job).filter { $0.isInTrash && $0.parent == nil }
        for record in ended where !trash.items.contains(where: { $0.content == .work(job: record.id) }) {
            guard let end = record.ended, let removal = record.flow?.removal, removal.stack == nil else { continue }
            let kind: TrashItem.Kind =
                switch record.role {
                case .stack: .stack
                case .function: .function
                default: record.specification.isWorkspace ? .workspace : .service
                }
            let content = TrashItem.Content.work(job: record.id)
            var item = TrashItem(kind, record.activityName, of: record.submitter, content, by: removal.by, at: end)
            item.size = jobs(in: .trashedChildren(of: record.id)).flatMap(\.checkpoints.good).reduce(.zero) {
                $0 + $1.stored
            }
            item.isOverwritten = removal.isReplaced
            trash.add(item)
            guard removal.isReplaced else { continue }
            let definitions = trash.items.filter {
                $0.kind == kind && $0.isOverwritten && $0.owner == item.owner && $0.name == item.name
            }
            let surplus = Array(definitions.dropLast(TrashTable.overwrittenLimit))
            guard !surplus.isEmpty else { continue }
            destroy(surplus, "Newer definitions took the place of", by: removal.by, at: end, into: &acceptance)
        }
    }

    private mutating func add(_ output: RemovedOutput, by user: UserID, at time: Timestamp) {
        // A request may be repeated after a change of leader.
        let knownFolders = trash.removedFolders
        let knownCheckpoints = trash.removedCheckpoints
        let folders = output.folders.filter { !knownFolders.contains($0.id, on: $0.node) }
        let checkpoints = output.checkpoints.filter { job($0)?.hasCheckpoint(removedAt: knownCheckpoints[$0]) == false }
        guard !folders.isEmpty || !checkpoints.isEmpty else { return }
        let content = TrashItem.Content.output(folders: folders, checkpoints: checkpoints)
        var item = TrashItem(.output, output.name, of: output.owner, content, by: user, at: time)
        item.size = output.size
        item.sources = output.sources
        item.expires = min(item.expires, output.expires ?? item.expires)
        // Withdrawn data never waits in the trash.
        if item.sources.contains(where: { isWithdrawn($0, since: time) }) { item.expires = time }
        trash.add(item)
    }

    private mutating func add(_ result: ReplacedResult) throws(Refusal) {
        guard let job = job(result.job) else { throw Refusal(.stale, "There is no job \(result.job).") }
        let isValid = [result.origin, result.path].allSatisfy { $0 == absolute($0, from: "/") && $0.utf8.count < 4096 }
        guard isValid, !(result.origin + "/").hasPrefix(result.path + "/"), result.path != "/" else {
            throw Refusal(.invalid, "A replaced result needs two absolute paths, and must have been moved aside.")
        }
        let isKnown = trash.items.contains { item in
            guard case .result(let known, _) = item.content else { return false }
            return known.path == result.path && known.node == result.node && item.owner == job.submitter
        }
        guard !isKnown else { return }
        // The rerun of a large array must not keep its owner from applying a service. A refused result just stays.
        try trash.requireCapacity(for: job.submitter, usesHalf: true)
        let content = TrashItem.Content.result(folder: result, account: job.account)
        var item = TrashItem(.result, job.activityName, of: job.submitter, content, by: job.submitter, at: result.time)
        item.size = max(.zero, result.size)
        // The earlier run may have read other versions.
        item.sources = Set((job.datasets?.inputs ?? []).map(\.name)).sorted().map { DatasetReference($0) }
        trash.add(item)
    }

    // MARK: Destroying

    /// Takes items out of the trash, so that their files are deleted; `cause` begins the audit entry.
    private mutating func destroy(
        _ items: [TrashItem],
        _ cause: String,
        by user: UserID?,
        at time: Timestamp,
        into acceptance: inout Acceptance
    ) {
        trash.remove(items.map(\.number))
        trash.announceDeletion(of: items, at: time)
        for item in items {
            switch item.content {
            case .dataset(let settings, let versions): datasets.destroy(versions, of: settings.name, at: time)
            case .volume(let id): volumes.destroy(id)
            case .work(let id): jobTable.destroyRemovedWork(id, at: time, in: context, into: &acceptance)
            case .output(_, let jobs):
                for job in jobs.compactMap(job) where job.hasCheckpoint(removedAt: item.removed) {
                    let why = "it was removed, and has left the trash"
                    jobTable.deleteKeptCheckpoint(of: job, because: why, at: time, in: context, into: &acceptance)
                }
            case .checkpoint(let id, let generation):
                jobTable.untrashCheckpoint(generation, of: id, keeps: false, at: time, in: context, into: &acceptance)
            case .messages(_, let calls):
                jobTable.untrashCalls(calls, keeps: false, at: time, in: context, into: &acceptance)
            case .secret, .result: break
            }
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        guard !items.isEmpty else { return }
        let named = items.prefix(20).map { "\($0.title) of \($0.owner)" }.joined(separator: ", ")
        let rest = items.count > 20 ? " and \(items.count - 20) more" : ""
        auditLog.add(
            "\(cause) \(named)\(rest).",
            reason: Reason(.trashChanged),
            by: user?.rawValue ?? "leader",
            at: time
        )
    }
}

extension CheckpointCommand {
    /// The job of which this command may move a checkpoint to the trash.
    fileprivate var removal: (job: JobID, by: UserID, time: Timestamp)? {
        switch self {
        case .removeCheckpoint(let removal): (removal.job, removal.by, removal.time)
        case .requestRestore(let job, .some(.beginning), let user, let time): (job, user, time)
        case .requestRequeue(let job, let user, let time): (job, user, time)
        default: nil
        }
    }
}

extension JobRecord {
    /// Whether it keeps a checkpoint that was removed at this time, and so has not run again since.
    package func hasCheckpoint(removedAt time: Timestamp?) -> Bool {
        guard keepsCheckpoint, let ended, let time else { return false }
        return ended <= time
    }
}
