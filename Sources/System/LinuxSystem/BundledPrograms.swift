/// Where the CRIU and wireguard-go are that Godwit was tested with.
package enum BundledPrograms {
    /// Where the package has them, and where `install-criu` and `install-wireguard` put them for a build from source.
    private static let folders = ["/usr/lib/godwit", "/opt/godwit"]

    /// The places of CRIU, best first.
    package static let criu: [String] = folders.map { $0 + "/criu/bin/criu" } + ["criu"]
    /// The places of wireguard-go, best first.
    static let wireGuard: [String] = folders.map { $0 + "/wireguard/bin/wireguard-go" } + ["wireguard-go"]

    /// What to do about a missing program, without a full stop; `installer` fetches it for a build from source.
    package static func remedy(_ installer: String = "install-criu") -> String {
        FileSystem.exists(folders[0])
            ? "Install Godwit's package again, which carries it" : "Run agents/packaging/\(installer)"
    }
}
