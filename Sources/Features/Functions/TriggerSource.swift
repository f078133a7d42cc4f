package import ClusterState
import ControlMessages
package import FunctionMessages
package import JobModel

/// Lists the folders, buckets and DICOM servers that trigger functions, and reads queues; used only on the leader.
package protocol TriggerSource: Sendable {
    /// Passes every completely written object in the trigger's source to `page`, unordered and not filtered by suffix.
    ///
    /// It throws unless the listing was complete. The error's description is shown to the owner and stored, so it
    /// must name no file.
    func list(_ function: JobRecord, page: ([SourceObject]) -> Void) async throws -> ListingSummary

    /// Calls back whenever a new listing may find new files, until the task is cancelled.
    ///
    /// It returns at once for a source without events. If it returns later, it is called again after a pause.
    func watch(_ function: JobRecord, onChange: @escaping @Sendable () -> Void) async

    /// Connects to the queue of a trigger that has one; such a trigger is neither listed nor watched.
    func connect(toQueueOf function: JobRecord) async throws -> any QueueConnection
}

/// The files that a listing left out.
package struct ListingSummary: Sendable, Equatable {
    /// The number of files that are still being written, and of DICOM studies that are not yet stable.
    package var unfinishedCount = 0
    /// The entries for which the function is not called.
    package var skipped = SkippedFiles()
    /// The time until the first unfinished file may be ready, by which the next listing must run.
    package var settlesIn: Duration?

    /// Creates a summary in which nothing is left out.
    package init() {}
}

extension SkippedFiles {
    /// The wire form, which contains file names and so is only for the leader and the function's owner.
    package var wire: [WireSkippedFiles] {
        groups.map { group in
            var wire = WireSkippedFiles()
            wire.cause = group.cause.rawValue
            wire.count = UInt32(clamping: group.count)
            wire.names = group.names
            wire.explanation = group.cause.explanation
            return wire
        }
    }
}
