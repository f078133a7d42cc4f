internal import LinuxSystem

/// Why the files of a dataset could not be read or written.
package struct ContentError: Error, CustomStringConvertible {
    /// The message, without a file name or a full stop.
    package let description: String
    /// The file's path within the dataset.
    ///
    /// Show it only to users who may read the dataset.
    package let path: String?
    /// Whether the received data does not match the manifest.
    package private(set) var isMismatch = false

    package init(_ description: String, path: String? = nil) {
        self.description = description
        self.path = path
    }

    static func mismatch(_ description: String, path: String? = nil) -> Self {
        var error = Self(description, path: path)
        error.isMismatch = true
        return error
    }

    /// The description with the file's name.
    package var detail: String { path.map { "\($0): \(description)" } ?? description }

    /// Runs system calls on one entry, and keeps its name out of the description of a failure.
    static func redactingPath<Value: ~Copyable>(_ path: String, _ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as SystemError {
            throw ContentError("a file cannot be accessed (\(error.reason))", path: path.isEmpty ? "." : path)
        }
    }
}
