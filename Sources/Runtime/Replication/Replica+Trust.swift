package import JobModel
package import ClusterState
package import Raft

/// A change of trust in the log on disk, of which the disk does not say whether it was committed.
///
/// That is mostly so for the last change before a stop: the commit index is written only along with later entries.
struct UnsettledTrust {
    let index: LogIndex
    let term: Term
    let command: Command

    static func all(in persisted: PersistedState) -> [UnsettledTrust] {
        persisted.entries.flatMap { entry -> [UnsettledTrust] in
            guard entry.index > persisted.hardState.commit, case .proposal(let bytes) = entry.payload else { return [] }
            return ((try? SharedEntry.commands(in: bytes)) ?? []).compactMap { logged in
                var command = logged.command
                if case .attributed(.ofUser(_, let asked)) = command { command = asked }
                switch command {
                case .trust(.revoke), .trust(.trust), .trust(.distrust), .user(.revokeKey), .user(.disableUser):
                    return UnsettledTrust(index: entry.index, term: entry.term, command: command)
                default: return nil
                }
            }
        }
    }
}

extension Replica {
    /// As the state says; whoever holds a copy of the whole state makes the next change copy its tables.
    package var users: UserTable { state.users }

    /// As the state says, for the same reason.
    package var invitations: InvitationTable { state.invitations }

    /// The valid tokens of these jobs, by default of all.
    package func activeTokens(of jobs: [JobID]? = nil) -> [JobID: UserKey] {
        var tokens: [JobID: UserKey] = [:]
        for id in jobs ?? state.jobs(in: .active).map(\.id) { tokens[id] = state.job(id)?.activeToken }
        return tokens
    }

    /// The state by which certificates are judged, and for nothing else: with the changes of trust that the log held at
    /// the start, until a leader has committed them or cut them off.
    ///
    /// Those up to `settled` are left out: the caller knows what became of them.
    package func stateForTrust(settled: LogIndex = 0) -> (state: ClusterState, applied: LogIndex) {
        unsettledTrust = unsettledTrust.filter { $0.index > applied && node.term(at: $0.index) == $0.term }
        var state = state
        for change in unsettledTrust where change.index > settled { _ = state.apply(change.command) }
        return (state, applied)
    }
}
