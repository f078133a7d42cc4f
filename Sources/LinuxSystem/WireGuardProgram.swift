/// `wireguard-go`, for kernels without WireGuard.
package enum WireGuardProgram {
    /// The one beside the system, else the system's own; nil when there is none.
    package static var path: String? {
        ProcessRunner.find("/opt/godwit/wireguard/bin/wireguard-go") ?? ProcessRunner.find("wireguard-go")
    }

    /// What to do when there is none.
    package static var remedy: String {
        "Load the kernel's module (`modprobe wireguard`), or run "
            + "\(FileSystem.parent(of: CRIUInstaller.path))/install-wireguard."
    }
}
