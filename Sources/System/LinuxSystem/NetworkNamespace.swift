internal import CLinux
internal import Glibc

/// Network namespaces that have a name, as ip-netns(8) keeps them.
package enum NetworkNamespace {
    /// The folder of named namespaces.
    package static let folder = "/run/netns"

    /// The path of a named namespace.
    package static func path(_ name: String) -> String { "\(folder)/\(name)" }

    /// Runs `body` in a named namespace, or in the current one for nil; sockets that it opens stay in that namespace.
    ///
    /// It runs on a throwaway thread, so no other code is affected.
    package static func run<Result: Sendable>(
        in name: String?,
        _ body: @escaping @Sendable () throws(SystemError) -> Result
    ) async throws -> Result {
        guard let name else { return try body() }
        return try await run(at: path(name), body)
    }

    /// Runs `body` in the namespace that a file refers to, such as `/proc/PID/ns/net`.
    package static func run<Result: Sendable>(
        at path: String,
        _ body: @escaping @Sendable () throws(SystemError) -> Result
    ) async throws -> Result {
        try await tryOnThread {
            try SystemThread.runOnDisposable(name: "godwit-netns") {
                let namespace = try OwnedDescriptor(opening: path, O_RDONLY)
                let rawDescriptor = namespace.rawValue
                _ = try retrying("enter the network namespace", path) { godwit_enter_network(rawDescriptor) }
                return try body()
            }
        }
    }
}
