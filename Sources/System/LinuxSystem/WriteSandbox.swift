internal import CLinux

/// Lets a program create, write, link and delete files only below one folder, by landlock(7).
package struct WriteSandbox: Sendable {
    /// Whether the kernel supports the sandbox.
    ///
    /// It needs Linux 5.19, because earlier versions of Landlock refuse hard links between folders.
    package static let isSupported = godwit_landlock_version() >= 2

    private let folder: String
    /// Files that the program inherits as descriptors, because Landlock keeps it from opening ``PathDescriptor/path``.
    let inputs: [PathDescriptor]

    /// Creates a sandbox for an existing folder.
    package init(to folder: String, inputs: [PathDescriptor] = []) {
        self.folder = folder
        self.inputs = inputs
    }

    /// The path at which the program finds one of its inputs.
    package static func path(ofInput index: Int) -> String { "/proc/self/fd/\(index + 3)" }

    /// Permanently restricts the calling thread and the programs that it starts.
    func enter() throws(SystemError) {
        guard Self.isSupported else { return }
        _ = try retrying("confine a program to", folder) { unsafe godwit_confine_writes(folder) }
    }
}
