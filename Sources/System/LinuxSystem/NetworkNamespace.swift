internal import CLinux
internal import Glibc

/// Network namespaces that have a name, as ip-netns(8) keeps them.
package enum NetworkNamespace {
    /// Where their names are.
    package static let folder = "/run/netns"

    /// What refers to the namespace of a name.
    package static func path(_ name: String) -> String { "\(folder)/\(name)" }

    /// Runs a call in a namespace: what it opens stays there, wherever it is used afterwards.
    ///
    /// A thread of its own enters it and ends with the call, so that no other code ever finds itself there. nil means
    /// the namespace of this process.
    package static func run<Result: Sendable>(
        in name: String?,
        _ body: @escaping @Sendable () throws(SystemError) -> Result
    ) async throws -> Result {
        guard let name else { return try body() }
        return try await run(at: path(name), body)
    }

    /// The same in the namespace that a file refers to, such as `/proc/PID/ns/net`.
    package static func run<Result: Sendable>(
        at path: String,
        _ body: @escaping @Sendable () throws(SystemError) -> Result
    ) async throws -> Result {
        try await tryOnThread {
            try SystemThread.runOnDisposable(name: "godwit-netns") {
                let namespace = try OwnedDescriptor(opening: path, O_RDONLY)
                let number = namespace.rawValue
                _ = try retrying("enter the network namespace", path) { godwit_enter_network(number) }
                return try body()
            }
        }
    }
}
