package import JobModel

/// What the rules of a feature may read and change while a command is applied.
package struct StateChange {
    /// The state, with the changes so far.
    package private(set) var state: ClusterState
    fileprivate var acceptance: Acceptance

    fileprivate init(_ state: ClusterState, _ acceptance: Acceptance) {
        self.state = state
        self.acceptance = acceptance
    }

    /// The feature's table.
    package subscript<Table: FeatureTable>(type: Table.Type) -> Table {
        get { state[type] }
        set { state.featureTables[type] = newValue }
    }

    /// Adds an entry to the audit log.
    package mutating func audit(_ message: String, by user: UserID, at time: Timestamp) {
        state.auditLog.add(message, by: user.rawValue, at: time)
    }

    /// Changes an account, if it exists; `body` must not rename it.
    package mutating func updateAccount(_ name: AccountID, _ body: (inout ShareAccount) -> Void) {
        state.shares.updateAccounts { if $0.name == name { body(&$0) } }
    }

    /// Submits, cancels or changes jobs.
    package mutating func jobs<Failure>(
        at time: Timestamp,
        _ body: (inout JobTransaction) throws(Failure) -> Void
    ) throws(Failure) {
        try state.jobTable.transaction(at: time, in: state.context, into: &acceptance, body)
    }
}

extension ClusterState {
    /// What features add to this state.
    package var features: StateExtension { featureTables.features }

    /// The table of a feature; it is empty in a view.
    package subscript<Table: FeatureTable>(type: Table.Type) -> Table { featureTables[type] }

    /// The jobs that features expect until `horizon`.
    package func expectedJobs(from now: Timestamp, until horizon: Timestamp) -> [ExpectedJobs] {
        featureTables.all.flatMap { $0.expectedJobs(in: self, from: now, until: horizon) }
    }

    mutating func accept(_ command: AnyFeatureCommand) throws(Refusal) -> Acceptance {
        var change = StateChange(self, Acceptance())
        try command.base.apply(to: &change)
        self = change.state
        if command.base.changesAccount { change.acceptance.changedNodes = syncLabelsAndQueues() }
        return change.acceptance
    }

    mutating func notifyFeatureTables(of command: Command, into acceptance: inout Acceptance) {
        // The tables have seen the command inside.
        if case .attributed = command { return }
        for table in featureTables.all where table.observes(command) && type(of: table).firstVersion <= version {
            var change = StateChange(self, acceptance)
            type(of: table).didApply(command, in: &change)
            self = change.state
            acceptance = change.acceptance
        }
    }
}
