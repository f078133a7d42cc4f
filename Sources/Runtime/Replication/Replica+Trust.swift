package import JobModel
package import ClusterState
package import Raft

/// A revocation or other change of trusted credentials that is in the stored log but not known to be committed.
///
/// This usually applies to the last change before a stop, because the commit index is persisted only with later
/// entries.
struct UncommittedTrustChange {
    let index: LogIndex
    let term: Term
    let command: Command

    static func all(in persisted: PersistedState, with features: StateExtension) -> [UncommittedTrustChange] {
        persisted.entries.flatMap { entry -> [UncommittedTrustChange] in
            guard entry.index > persisted.hardState.commit, case .proposal(let bytes) = entry.payload else { return [] }
            return ((try? SharedEntry.commands(in: bytes, with: features)) ?? []).compactMap { logged in
                var command = logged.command
                if case .attributed(.ofUser(_, let innerCommand)) = command { command = innerCommand }
                switch command {
                case .trust(.revoke), .trust(.trust), .trust(.distrust), .user(.revokeKey), .user(.disableUser):
                    return UncommittedTrustChange(index: entry.index, term: entry.term, command: command)
                default: return nil
                }
            }
        }
    }
}

extension Replica {
    /// The user table.
    ///
    /// Reading it here avoids copying the whole state, which would force copy-on-write at the next change.
    package var users: UserTable { state.users }

    /// The invitation table, read without copying the whole state.
    package var invitations: InvitationTable { state.invitations }

    /// The valid tokens of these jobs, or of all active jobs if `jobs` is nil.
    package func activeTokens(of jobs: [JobID]? = nil) -> [JobID: UserKey] {
        var tokens: [JobID: UserKey] = [:]
        for id in jobs ?? state.jobs(in: .withToken).map(\.id) { tokens[id] = state.job(id)?.activeToken }
        return tokens
    }

    /// The state that is used only to verify certificates.
    ///
    /// It includes the uncommitted trust changes that were in the log at startup, until a leader commits or truncates
    /// them. Changes up to the log index `resolvedThrough` are left out, because the caller knows their outcome.
    package func stateForTrust(resolvedThrough: LogIndex = 0) -> (state: ClusterState, applied: LogIndex) {
        uncommittedTrustChanges = uncommittedTrustChanges.filter {
            $0.index > applied && node.term(at: $0.index) == $0.term
        }
        var state = state
        for change in uncommittedTrustChanges where change.index > resolvedThrough { _ = state.apply(change.command) }
        return (state, applied)
    }
}
