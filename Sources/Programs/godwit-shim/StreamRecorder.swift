internal import CLinux
internal import CPOSIX

/// Appends the container's output, byte for byte, to the files that the agent has prepared in `streams`.
struct StreamRecorder {
    private let output: Int32
    private let errors: Int32
    private var bytesLeft: Int

    /// Opens the files.
    ///
    /// `byteLimit` applies to stdout and stderr together.
    init(byteLimit: Int) {
        output = unsafe godwit_open("streams/stdout", O_WRONLY | O_APPEND | O_CLOEXEC, 0)
        errors = unsafe godwit_open("streams/stderr", O_WRONLY | O_APPEND | O_CLOEXEC, 0)
        bytesLeft = byteLimit - Int(lseek(output, 0, SEEK_END)) - Int(lseek(errors, 0, SEEK_END))
    }

    mutating func append(_ bytes: [UInt8], isErrors: Bool) {
        bytesLeft -= bytes.count
        if bytesLeft < 0 || !writeAll(bytes, to: isErrors ? errors : output) { markIncomplete() }
    }

    /// Syncs the output files to disk.
    ///
    /// Call this before writing the exit record, so that a crash cannot leave an exit record with incomplete output.
    func finish() {
        for file in [output, errors] where lseek(file, 0, SEEK_END) > 0 && fsync(file) != 0 { markIncomplete() }
    }

    /// Marks the output as incomplete by deleting the `complete` file, because deleting works even on a full disk.
    private func markIncomplete() { _ = unsafe unlink("streams/complete") }
}
