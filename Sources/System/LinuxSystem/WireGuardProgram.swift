/// `wireguard-go`, for kernels without WireGuard.
package enum WireGuardProgram {
    /// The path of the bundled program, or else the system's; nil if neither is installed.
    package static var path: String? {
        BundledPrograms.wireGuard.lazy.compactMap { ProcessRunner.find($0) }.first
    }

    /// The advice for a node without WireGuard.
    package static var remedy: String {
        "Load the kernel's module (`modprobe wireguard`), or use wireguard-go. \(BundledPrograms.remedy("install-wireguard"))."
    }
}
