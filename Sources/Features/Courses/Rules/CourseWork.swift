package import ClusterState
package import JobModel

// The work in the account of a course.
extension ClusterState {
    /// The work of some users in an account that has not ended, by user and then oldest first.
    ///
    /// The tasks, instances, steps and GPU servers of listed work are left out. So are sleeping workspaces, which
    /// hold no resources.
    package func runningWork(in name: AccountID, of users: Set<UserID>) -> [JobRecord] {
        var found: [JobRecord] = []
        var accounts: [JobID: AccountID?] = [:]
        // Other users may have very many waiting jobs, which this does not visit.
        for group in [JobGroup.active] + users.map({ JobGroup.waitingOwned(by: $0) }) {
            visit(group) { record in
                guard users.contains(record.submitter), !record.role.isTemplate, !record.isGPUServer,
                    account(of: record) == name, !isSleepingWorkspace(record)
                else { return true }
                if let whole = whole(of: record) {
                    // A workflow is looked at once, and not for each of its steps.
                    if accounts[whole.id] == nil { accounts[whole.id] = .some(account(of: whole)) }
                    if accounts[whole.id] == .some(name) { return true }
                }
                found.append(record)
                return true
            }
        }
        return found.sorted { ($0.submitter, $0.sortKey) < ($1.submitter, $1.sortKey) }
    }

    /// Whether the audit entries after `sequence`, or the ends of some jobs, change a report that the viewer may see.
    ///
    /// A student is not told of other students' steps, or each step would make the whole class load its reports again.
    package func changesCourses(of viewer: Viewer, after sequence: UInt64, jobs changed: [JobID]) -> Bool {
        guard sequence < lastAudit || !changed.isEmpty else { return false }
        return shares.accounts.contains { course in
            guard course.teachers != nil else { return false }
            let seesAll = viewer.seesAll || course.isTaught(by: viewer.user)
            let users = seesAll ? course.members : course.members.filter { $0 == viewer.user }
            guard seesAll || !users.isEmpty else { return false }
            let name = course.name.rawValue
            let hasEntry = audit(after: sequence).contains { entry in
                guard let activity = entry.activity, (activity.account ?? name) == name else { return false }
                let settings: [Activity.Action] = [.accountSet, .courseSet, .courseRemove]
                return settings.contains(activity.action) || users.contains(UserID(rawValue: entry.by))
            }
            if hasEntry { return true }
            // A cancelled job ends without an entry, and that may complete a cleanup.
            return changed.contains { id in
                guard let record = job(id), record.state.isFinal, record.parent == nil else { return false }
                return users.contains(record.submitter) && account(of: record) == course.name
            }
        }
    }

    /// The parent or stack that a record is a part of.
    private func whole(of record: JobRecord) -> JobRecord? {
        if let parent = record.parent { return job(parent) }
        return record.specification.stack.flatMap { stack(named: $0.stack, of: record.submitter)?.record }
    }

    private func isSleepingWorkspace(_ record: JobRecord) -> Bool {
        guard record.specification.isWorkspace, let workspace = service(record.id) else { return false }
        return workspace.status.desired == 0 && workspace.instances.allSatisfy(\.isAsleep)
    }
}
