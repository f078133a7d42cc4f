/// `wireguard-go`, for kernels without WireGuard.
package enum WireGuardProgram {
    /// The bundled one, else the system's own; nil when there is none.
    package static var path: String? {
        BundledPrograms.wireGuard.lazy.compactMap { ProcessRunner.find($0) }.first
    }

    /// What to do when there is none.
    package static var remedy: String {
        "Load the kernel's module (`modprobe wireguard`), or use wireguard-go. \(BundledPrograms.remedy("install-wireguard"))."
    }
}
