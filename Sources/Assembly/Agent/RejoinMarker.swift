import AgentConfiguration
import LinuxSystem

/// A file that tells the next start of a worker where to join its recovered cluster.
struct RejoinMarker {
    /// The exit code after which the service manager starts the agent again (`EX_TEMPFAIL`).
    static let exitCode: Int32 = 75

    /// The folder of the agent's state.
    let folder: String
    private var path: String { "\(folder)/rejoin" }

    /// The addresses to join through, besides those of `cluster.join`.
    var addresses: [PeerAddress] {
        ((try? FileSystem.readText(path)) ?? "").split(separator: "\n").compactMap { try? PeerAddress(String($0)) }
    }

    /// Notes the addresses, and then moves the view of the old cluster aside.
    func prepare(toJoinAt addresses: [PeerAddress]) throws {
        try FileSystem.writeAtomically(addresses.map { $0.text() + "\n" }.joined(), to: path, mode: 0o600)
        let oldView = "\(folder)/state.before-rejoin"
        if FileSystem.exists(oldView) { try FileSystem.removeAll(oldView) }
        try FileSystem.move("\(folder)/state", to: oldView)
    }

    /// Deletes the file once the node has joined.
    func remove() {
        if FileSystem.exists(path) { bestEffort("remove the rejoin marker") { try FileSystem.removeAll(path) } }
    }
}
