internal import CLinux
internal import Glibc

/// The kernel's limit on the capacity of pipes.
package enum KernelPipes {
    private static let setting = "/proc/sys/fs/pipe-max-size"

    /// Ensures that this process and its children can create pipes of this capacity.
    ///
    /// Without CAP_SYS_RESOURCE that requires raising `fs.pipe-max-size` (1 MiB by default), which is never lowered.
    package static func allow(byteCount: Int) throws(SystemError) {
        let isAllowed = try OwnedDescriptor.pipe().take { (reading, writing) throws(SystemError) in
            godwit_set_pipe_size(writing.rawValue, Int32(clamping: byteCount)) >= 0
        }
        guard !isAllowed else { return }
        try FileSystem.writeValue("\(byteCount)", to: setting)
    }
}
