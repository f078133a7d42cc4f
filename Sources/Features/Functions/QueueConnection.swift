package import JobModel

/// One connection to the queue that triggers a function; its methods are called one at a time.
package protocol QueueConnection: Sendable {
    /// Acknowledges messages, and then takes at most `count` others.
    ///
    /// Unless `count` is 0, it waits up to ``QueueBatch/waitLimit`` for the first one. After an error, the connection
    /// can only be closed. The error's description is shown to the owner and stored, so it must quote no message.
    func exchange(acknowledging receipts: [String], taking count: Int) async throws -> QueueBatch

    /// Ends the connection, after which the broker delivers its unacknowledged messages again.
    func close() async
}

/// What one exchange with a queue has returned.
package struct QueueBatch: Sendable, Equatable {
    /// How long an exchange waits for a message.
    package static let waitLimit = Duration.seconds(10)

    package var messages: [QueueMessage] = []
    /// About how many messages wait in the queue.
    package var backlog = 0
    /// The oversized messages that the connection has left in the queue, in this exchange or an earlier one.
    package var skipped = SkippedFiles()

    package init() {}
}
