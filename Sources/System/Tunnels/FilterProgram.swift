internal import ClusterModel
internal import LinuxSystem

/// Runs nft(8) or iptables(8), and turns failures into messages with a remedy.
enum FilterProgram {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    static func find(_ name: String) -> String? { ProcessRunner.find(name, in: ProcessRunner.toolSearchPath) }

    /// Runs the program, and returns its standard output.
    static func run(
        _ name: String,
        _ arguments: [String],
        input: String = "",
        timeout: Duration = .seconds(30)
    ) async throws -> String {
        guard let program = find(name) else {
            let package = name == "nft" ? "nftables" : "iptables"
            throw Failure(description: "\(name) is not installed. Install it: apt-get install \(package)")
        }
        let result = try await ProcessRunner.run(.tool(program, arguments), input: Array(input.utf8), timeout: timeout)
        if result.isSuccess { return result.outputText }
        if result.hasTimedOut {
            throw Failure(
                description:
                    "\(name) did not end within \(timeout.text); the machine may be overloaded. It will be retried."
            )
        }
        let detail = result.errorMessage.split(separator: "\n").prefix(2).joined(separator: ": ").prefix(300)
        throw Failure(description: "\(name) failed (\(detail)). It needs root and a kernel with nf_tables.")
    }
}
