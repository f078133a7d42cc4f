/// Progress and notes that a front end may display during an upload or a download.
package enum TransferEvent: Sendable, Equatable {
    /// What is done with the bytes.
    package enum Phase: String, Sendable { case reading, sending, receiving }

    case progress(Phase, doneBytes: Int64, totalBytes: Int64)
    /// A note without a full stop; it may hold file names with any characters.
    case warning(String)
    /// The transfer is complete or has failed.
    case ended
}

/// The first few paths, and the number of the others.
package func shortList(_ paths: [String]) -> String {
    paths.sorted().prefix(3).joined(separator: ", ") + (paths.count > 3 ? " and \(paths.count - 3) more" : "")
}
