package import ClusterModel

/// The operations that Godwit needs from a batch system such as Slurm: submit, query and cancel.
package protocol BatchCommands: Sendable {
    /// Submits a script once, and returns the batch system's ID of the job.
    func submit(_ request: BatchRequest) async throws(BatchError) -> String

    /// Lists this Unix user's jobs that have a token, including ended jobs that the batch system still remembers.
    func query() async throws(BatchError) -> [BatchJob]

    /// Cancels a job, and succeeds also if the job is unknown or has ended.
    func cancel(_ id: String) async throws(BatchError)
}

/// A script to submit.
package struct BatchRequest: Sendable, Equatable {
    /// A tag that identifies the job if the reply to its submission is lost.
    ///
    /// It has up to 200 characters from a-z, 0-9, `-`, `.` and `:`.
    package var token: String
    /// The absolute path of the script.
    package var script: String
    /// The script's arguments.
    package var arguments: [String] = []
    /// Extra `sbatch` options, such as `--time=5`, which override the script's `#SBATCH` lines.
    package var options: [String] = []
    /// The script's working directory.
    package var folder: String
    /// The absolute path of the file that gets standard output and error; nil leaves that to the script.
    package var output: String?
    /// Variables as `KEY=VALUE`, added to the agent's environment.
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
        /// The script has exited or was told to stop, but the job still holds its nodes.
        case ending
        case completed, failed, cancelled, timeout, preempted, outOfMemory, nodeFailure

        /// Whether the job has left the queue permanently.
        package var isFinal: Bool { self != .pending && self != .running && self != .ending }
    }

    package var id: String
    /// The ``BatchRequest/token`` that the job was submitted with.
    package var token: String
    package var state: State
    /// The batch system's reason why the job is pending or has failed, which may be empty.
    package var reason = ""
    /// The script's exit code, if it exited normally.
    package var exitCode: Int?
    /// The signal that ended the script.
    package var signal: Int?
    /// The start time, which is an estimate while the job is pending.
    package var start: Timestamp?
    /// The end time, or, until the job has ended, the time at which it reaches its time limit.
    package var end: Timestamp?
    /// When the job was notified of its preemption.
    package var preemptedAt: Timestamp?
    /// The number of CPUs allocated or requested.
    package var cpus = 0
    /// The number of times that the job was requeued.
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
        /// The command may have taken effect, or may still do so.
        case uncertain
    }

    package var kind: Kind
    /// A one-line message that includes the batch system's error text.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
