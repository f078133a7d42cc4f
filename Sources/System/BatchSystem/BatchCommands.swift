package import ClusterModel

/// The three things that Godwit asks of a batch system such as Slurm.
package protocol BatchCommands: Sendable {
    /// Submits a script once, and returns the batch system's ID of the job.
    func submit(_ request: BatchRequest) async throws(BatchError) -> String

    /// All jobs of this Unix user that carry a token, including ended ones that are not forgotten yet.
    func query() async throws(BatchError) -> [BatchJob]

    /// Cancels a job; one that is unknown or has ended is no error.
    func cancel(_ id: String) async throws(BatchError)
}

/// A script to submit.
package struct BatchRequest: Sendable, Equatable {
    /// Finds the job again when the answer is lost: up to 200 of a-z, 0-9, `-`, `.` and `:`.
    package var token: String
    /// The absolute path of the script.
    package var script: String
    /// The script's arguments.
    package var arguments: [String] = []
    /// Further words for `sbatch`, such as `--time=5`; they win over the script's own `#SBATCH` lines.
    package var options: [String] = []
    /// Where the script runs.
    package var folder: String
    /// The absolute path of the file that gets standard output and error; nil leaves that to the script.
    package var output: String?
    /// `KEY=VALUE` each, in addition to the agent's environment.
    package var environment: [String] = []

    package init(token: String, script: String, folder: String) {
        self.token = token
        self.script = script
        self.folder = folder
    }
}

/// A job as the batch system lists it; the tasks of an array share their ID and token.
package struct BatchJob: Sendable, Equatable {
    /// A batch job's lifecycle state.
    package enum State: String, Sendable, CaseIterable {
        case pending, running
        /// Its script has ended or was told to, and it still holds its nodes.
        case ending
        case completed, failed, cancelled, timeout, preempted, outOfMemory, nodeFailure

        /// Whether the job has left the queue permanently.
        package var isFinal: Bool { self != .pending && self != .running && self != .ending }
    }

    package var id: String
    /// What the submitter attached, to find the job when the answer to the submission was lost.
    package var token: String
    package var state: State
    /// Why it waits or has failed, in the batch system's words; may be empty.
    package var reason = ""
    /// The script's exit code, if it exited normally.
    package var exitCode: Int?
    /// The signal that ended the script.
    package var signal: Int?
    /// An estimate while it is pending.
    package var start: Timestamp?
    /// When its time limit is reached, until it has ended.
    package var end: Timestamp?
    /// When it was told that it is preempted.
    package var preempted: Timestamp?
    /// CPUs that it holds or asks for.
    package var cpus = 0
    /// How often it was requeued.
    package var restartCount = 0

    package init(id: String, token: String, state: State) {
        self.id = id
        self.token = token
        self.state = state
    }
}

/// Why a command of the batch system has failed.
package struct BatchError: Error, Sendable, Equatable, CustomStringConvertible {
    /// Whether the command had an effect, and whether a retry may help.
    package enum Kind: Sendable {
        /// Nothing was done, and the same request would be refused again.
        case refused
        /// Nothing was done, since the batch system cannot be reached now.
        case unavailable
        /// It may have been done, or may still be done.
        case uncertain
    }

    package var kind: Kind
    /// One line, with the batch system's own words.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
