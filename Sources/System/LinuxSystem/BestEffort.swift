internal import Synchronization

/// The destination for failures of best-effort steps.
package enum BestEffortLog {
    /// Receives the name of a failed step, the ID of the affected job or other object, and the reason.
    package typealias Handler = @Sendable (_ step: String, _ subject: String?, _ reason: String) -> Void

    private static let handler = Mutex<Handler?>(nil)

    /// Sets the handler for the whole process; without a handler, failures are discarded.
    package static func bootstrap(_ newHandler: @escaping Handler) { handler.withLock { $0 = newHandler } }

    fileprivate static func report(_ error: any Error, step: String, subject: (any CustomStringConvertible)?) {
        let systemError = error as? SystemError
        if error is CancellationError || systemError?.isAbsent == true { return }
        // The path is left out, because it may name a user's file.
        let reason = systemError.map { "\($0.reason) (\($0.symbol))" } ?? "\(error)"
        let current = handler.withLock { $0 }
        current?(step, subject?.description, reason)
    }
}

/// Runs a step whose failure must not stop the caller; logs a failure and returns nil.
///
/// Cancellation and a file or process that is already gone are expected, and are not logged.
@discardableResult
package func bestEffort<Value>(
    _ step: String,
    of subject: (any CustomStringConvertible)? = nil,
    _ body: () throws -> Value
) -> Value? {
    do { return try body() } catch {
        BestEffortLog.report(error, step: step, subject: subject)
        return nil
    }
}

/// Runs an asynchronous step whose failure must not stop the caller; logs a failure and returns nil.
@discardableResult
package func bestEffort<Value>(
    _ step: String,
    of subject: (any CustomStringConvertible)? = nil,
    _ body: () async throws -> Value
) async -> Value? {
    do { return try await body() } catch {
        BestEffortLog.report(error, step: step, subject: subject)
        return nil
    }
}
