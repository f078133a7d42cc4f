import ClusterState
import JobModel

extension Invariant {
    static let ofUsers: [Self] = [
        .cluster("a key allows no more than its role, its maker and its user's present role") { step in
            let users = step.state.users
            return users == step.before.users
                || users.credentials(at: .epoch).allSatisfy { key, permissions in
                    let record = users[key.user]
                    let role = record?.membership.map { $0.isLapsed ? nil : users.role(of: $0) } ?? .admin
                    return record?.isDisabled != true && permissions.isSubset(of: key.role.permissions)
                        && permissions.isSubset(of: role?.permissions ?? [])
                        && (key.makerSeesAll != false || !permissions.contains(.viewAll))
                }
        },
        .cluster("a revoked token leaves no key or open invitation that was made with it") { step in
            guard step.state.users != step.before.users,
                let entry = step.state.audit(after: step.before.lastAudit).last,
                entry.what.hasPrefix("Revoked token ")
            else { return true }
            let origin = UserKey.Origin.token(id: String(entry.what.split(separator: " ")[2]))
            return !step.state.users.keys(at: .epoch).contains { $0.origins.contains(origin) }
                && !step.state.invitations.all.contains {
                    $0.origins.contains(origin.name) && step.state.condition(of: $0, at: .epoch) == .open
                }
        },
        .cluster("work starts only with its owner's present memberships and grants") { step in
            step.jobs.allSatisfy { job in
                let starts = job.old?.state.mayHaveContainer != true && job.new.state.mayHaveContainer
                // The members of a gang start because the gang did.
                return !starts || job.new.role == .member || !step.before.has(.accessLocks)
                    || step.state.entitlesOwner(of: job.new)
            }
        },
        .cluster("who is taken off an account's list is excluded from it") { step in
            !step.before.has(.accessLocks)
                || step.before.shares.accounts.allSatisfy { old in
                    guard let new = step.state.shares.account(old.name) else { return true }
                    return old.members.allSatisfy {
                        new.members.contains($0) || new.excludes($0) || step.state.users[$0]?.isRemoved == true
                    }
                }
        },
        .cluster("disabling a user halts all of that user's work, and stops none") { step in
            guard step.before.has(.accessLocks), step.state.users != step.before.users else { return true }
            return step.before.liveJobs.allSatisfy { old in
                guard step.state.users[old.submitter]?.isDisabled == true,
                    step.before.users[old.submitter]?.isDisabled != true, old.role != .member
                else { return true }
                // A grant may expire at the same moment.
                if step.state.datasets.nextExpiry != nil { return true }
                return step.state.job(old.id).map { $0.isOnHold && $0.state == old.state } == true
            }
        },
    ]
}

extension ClusterState {
    fileprivate func entitlesOwner(of job: JobRecord) -> Bool {
        let owner = job.submitter
        let inputs = (job.datasets?.inputs ?? []).compactMap { datasets[$0.name] }
        return users[owner]?.isDisabled != true && shares.account(job.shareAccount)?.excludes(owner) != true
            && inputs.allSatisfy { access(of: owner, to: $0, at: .epoch) != nil }
    }
}
