package import JobModel

/// A resource that a user owns, or a permission that is granted to that user by name.
package struct UserResource: Sendable, Equatable {
    /// The type of a resource.
    package enum Kind: String, Sendable {
        case job, schedule, service, workspace, function, dataset, volume, secret, grant, node, machineClass
        case path, route, setupJob, trash
    }

    package let kind: Kind
    /// The name by which the CLI addresses it.
    package let name: String
    /// Its state or size; may be empty.
    package var detail = ""
}

// Lists a user's resources, and transfers or deletes them when the user is removed.
extension ClusterState {
    /// All resources of a user, except keys, memberships and ended jobs.
    package func resources(of user: UserID) -> [UserResource] {
        var all = topLevelJobs { $0.submitter == user }.map(UserResource.init)
        func add(_ kind: UserResource.Kind, _ name: some CustomStringConvertible, _ detail: String = "") {
            all.append(UserResource(kind: kind, name: name.description, detail: detail))
        }
        for dataset in datasets.all where dataset.owner == user {
            add(.dataset, dataset.name, dataset.removed == nil ? "" : "removed; the name is reserved")
        }
        for volume in volumes.all where volume.id.owner == user && volume.state != .trashed {
            add(.volume, volume.id.name, "\(volume.state.rawValue), \(volume.used)")
        }
        for secret in secrets.all where secret.owner == user { add(.secret, secret.name) }
        for dataset in datasets.all {
            for grant in dataset.grants where grant.grantee == .user(name: user) {
                add(.grant, dataset.name, grant.access.rawValue)
            }
        }
        for item in trash.items where item.owner == user { add(.trash, item.id, item.title) }
        for node in nodes where node.owner?.user == user && node.state != .left { add(.node, node.node) }
        for settings in machines.classes where settings.owner == user { add(.machineClass, settings.name) }
        for allowed in access.paths where allowed.user == user { add(.path, allowed.path) }
        for claim in access.routeClaims where claim.user == user { add(.route, "\(claim)") }
        for provider in users.providers where provider.setupJob?.owner == user { add(.setupJob, provider.name) }
        return all
    }

    /// Whether a new user of this name would get data: a volume, a dataset, a grant or something in the trash.
    package func hasData(for user: UserID) -> Bool {
        volumes.all.contains { $0.id.owner == user } || trash.items.contains { $0.owner == user }
            || datasets.all.contains { $0.owner == user || $0.grants.contains { $0.grantee == .user(name: user) } }
    }

    /// Transfers the named datasets and volumes to another user, or all of them if `names` is empty.
    mutating func transferData(
        of user: UserID,
        to successor: UserID,
        only names: [String],
        by actor: UserID,
        at time: Timestamp
    ) throws(Refusal) {
        try requireSuccessor(successor, of: user)
        let sets = datasets.all.filter { $0.owner == user }.map(\.name)
        let ids = volumes.all.filter { $0.id.owner == user && !$0.isRemoved }.map(\.id)
        if let name = Set(names).subtracting(sets.map(\.rawValue) + ids.map(\.name)).min() {
            let message = "\(user) has no dataset or volume '\(name.prefix(70))'. See `godwit user show \(user)`."
            throw Refusal(.notFound, message)
        }
        for name in sets where names.isEmpty || names.contains(name.rawValue) {
            log([datasets.transfer(name, from: user, to: successor)], by: actor, at: time)
        }
        trash.followOwners(of: datasets)
        for id in ids where names.isEmpty || names.contains(id.name) {
            if let job = jobs(mounting: [id], limit: 1).first {
                let message = "Volume \(id) is in use by '\(job.specification.name)'. Cancel or remove that first."
                throw Refusal(.conflict, message)
            }
            let what = "Volume \(id) is now \(try volumes.transfer(id, to: successor))."
            auditLog.add(what, reason: Reason(.volumeChanged), by: actor.rawValue, at: time)
        }
    }

    private func requireSuccessor(_ successor: UserID, of user: UserID) throws(Refusal) {
        guard successor != user, isDNSLabel(successor.rawValue), users[successor]?.isDisabled != true else {
            throw Refusal(.invalid, "The new owner must be another user, who is not disabled.")
        }
    }

    /// Cancels a user's jobs, and removes the user's other resources if all jobs have ended.
    ///
    /// Otherwise the command must be repeated later.
    mutating func remove(_ removal: UserRemoval, into acceptance: inout Acceptance) throws(Refusal) {
        try check(removal)
        let user = removal.user
        let actor = removal.by
        let time = removal.time
        for job in topLevelJobs(where: { $0.submitter == user }) {
            // Cancelling an earlier job may already have ended this dependent one.
            guard self.job(job.id)?.state.isFinal == false else { continue }
            let cancel = JobCommand.requestCancel(job: job.id, grace: nil, by: actor, time: time)
            let cancelled = try jobTable.apply(cancel, in: context)
            acceptance.append(cancelled)
            if !cancelled.changed.isEmpty { acceptance.changed = Set(acceptance.changed).sorted() }
        }
        jobTable.propagateChanges(&acceptance, at: time, in: context)
        guard topLevelJobs(where: { $0.submitter == user }).isEmpty else {
            return addAuditEntry("The work of user \(user) is cancelled, to remove that user.", by: actor, at: time)
        }
        if let successor = removal.successor {
            try transferData(of: user, to: successor, only: [], by: actor, at: time)
        }
        for dataset in datasets.all where dataset.owner == user {
            log(datasets.remove(nil, of: dataset.name, toTrash: has(.trash), at: time), by: actor, at: time)
        }
        reconcileTrashedData(by: actor, at: time, into: &acceptance)
        for volume in volumes.all where volume.id.owner == user && !volume.isRemoved {
            _ = try accept(VolumeCommand.removeVolume(id: volume.id, by: actor, time: time))
        }
        try removePermissions(of: user, by: actor, at: time)
        jobTable.runHistory.remove(user)
        users[user]?.markRemoved()
        addAuditEntry("User \(user) is removed.", by: actor, at: time)
    }

    private func check(_ removal: UserRemoval) throws(Refusal) {
        if let provider = users.providers.first(where: { $0.clientSecret?.owner == removal.user }) {
            throw Refusal(
                .conflict,
                "Logins at \(provider.name) need a secret of \(removal.user). Name one of yours with `godwit access "
                    + "login set \(provider.name) --client-secret NAME`."
            )
        }
        let user = removal.user
        guard users[user]?.isDisabled == true else {
            throw Refusal(.conflict, "Only a disabled user is removed. Run `godwit user disable \(user)` first.")
        }
        // The class's machines may cost money, and stopping them needs the user's secrets.
        if let owned = machines.classes.first(where: { $0.owner == user }) {
            throw Refusal(.conflict, "\(user) owns the machine class \(owned.name). Remove that first.")
        }
        for service in services where service.record.submitter == user && !removal.deletesData {
            try service.requireWakeable()
        }
        if let successor = removal.successor { return try requireSuccessor(successor, of: user) }
        let ownsData =
            datasets.all.contains { $0.owner == user && $0.removed == nil }
            || volumes.all.contains { $0.id.owner == user && !$0.isRemoved }
        guard ownsData, !removal.deletesData else { return }
        throw Refusal(
            .conflict,
            "\(user) owns datasets or volumes, which `godwit user show \(user)` lists. Add --to USER to transfer them, "
                + "or --delete-data."
        )
    }

    private mutating func removePermissions(of user: UserID, by actor: UserID, at time: Timestamp) throws(Refusal) {
        log(datasets.endGrants("ended with that user") { $0.grantee == .user(name: user) }, by: actor, at: time)
        shares.updateAccounts { account in
            account.members.removeAll { $0 == user }
            account.formerMembers.removeAll { $0 == user }
            account.teachers?.removeAll { $0 == user }
        }
        // Keep the secrets and the Unix user that remaining dataset versions need: versions in S3 or on a shared file
        // system are read with their creator's credentials.
        let origins = datasets.all.flatMap(\.versions).filter { $0.creator == user && $0.isUsable }.map(
            \.content.origin
        )
        var logins: Set<String> = []
        for case .storage(_, let login) in origins { logins.insert(login) }
        for secret in secrets.all where secret.owner == user && !logins.contains(secret.name) {
            let command = SecretCommand.removeSecret(secret.name, owner: user, by: actor, time: time)
            _ = try accept(command)
        }
        var commands: [AccessCommand] = []
        for claim in access.routeClaims where claim.user == user {
            commands.append(.setClaim(claim, isAllowed: false, by: actor, time: time))
        }
        if !origins.contains(where: { if case .folder = $0 { true } else { false } }) {
            for allowed in access.paths where allowed.user == user {
                commands.append(.withdrawPath(allowed.path, user: user, by: actor, time: time))
            }
            if let unixUser = access.unixUser(of: user) {
                if users[user]?.assignedUID == nil { users[user]?.assignedUID = unixUser.uid }
                commands.append(.setAccount(nil, user: user, by: actor, time: time))
            }
        }
        for command in commands { _ = try access.apply(command, audit: &auditLog) }
    }
}

extension UserResource {
    fileprivate init(_ job: JobRecord) {
        let kind: Kind =
            if job.specification.isWorkspace {
                .workspace
            } else if job.service != nil || job.stack != nil {
                .service
            } else if job.function != nil {
                .function
            } else if job.specification.schedule != nil {
                .schedule
            } else {
                .job
            }
        let state = job.role.isRunnable ? job.state.rawValue : "active"
        self.init(kind: kind, name: job.specification.name, detail: job.blockers.lock == nil ? state : "locked")
    }
}
