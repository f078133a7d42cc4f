internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// An OCI `createRuntime` hook that blocks runc or CRIU while the agent configures the new network namespace.
///
/// The hook and the agent communicate through two FIFOs. Without an agent the hook fails, and so does the start.
final class NetworkHook: Sendable {
    private let requestPipe: OwnedDescriptor
    private let replyPipe: OwnedDescriptor

    private struct State: Decodable { var pid: Int32 }

    /// The hook's entry in the runtime specification.
    static func declaration(in folder: ContainerFolder) -> RuntimeSpecification.Hook {
        let script =
            #"read -r state; printf '%s\n' "$state" >"$0.question" && read -r word <"$0.answer" && [ "$word" = yes ]"#
        return .init(path: BundledPrograms.shell, args: ["sh", "-c", script, folder.path + "/network"], timeout: 30)
    }

    init(in folder: ContainerFolder) throws(SystemError) {
        func open(_ name: String) throws(SystemError) -> OwnedDescriptor {
            let path = "\(folder.path)/network.\(name)"
            guard unsafe mkfifo(path, 0o600) == 0 else { throw .last("make", path) }
            // Open for reading and writing, so that neither side blocks in open(2).
            return try OwnedDescriptor(opening: path, O_RDWR)
        }
        let first = try open("question")
        replyPipe = try open("answer")
        requestPipe = first
    }

    /// Fails a hook that is blocked on the FIFOs of a dead agent.
    static func abandon(in folder: ContainerFolder) {
        for name in ["question", "answer"] {
            _ = try? OwnedDescriptor(opening: "\(folder.path)/network.\(name)", O_RDWR)
        }
    }

    /// Runs `launch`, and calls `setUp` with the PID of the container's init when the hook runs.
    func serve(
        during launch: () async throws -> RunningContainer,
        setUp: @escaping @Sendable (Int32) async throws -> Void
    ) async throws -> RunningContainer {
        let serving = Task(name: "container.network") { () -> Bool in
            guard let pid = await onThread({ self.readProcess() }) else { return false }
            do { try await setUp(pid) } catch {
                bestEffort("fail the network hook") { try replyPipe.write(Array("no\n".utf8)) }
                throw error
            }
            try replyPipe.write(Array("yes\n".utf8))
            return true
        }
        let result: Result<RunningContainer, any Error>
        do { result = .success(try await launch()) } catch { result = .failure(error) }
        // Wakes the reader if the hook never ran.
        bestEffort("wake the network hook's reader") { try requestPipe.write([UInt8(ascii: "\n")]) }
        let didHookRun = try await serving.value
        let running = try result.get()
        guard didHookRun else {
            throw ContainerError(
                .toolMissing,
                "This node's runc did not run the hook.",
                remedy: "Install runc 1.1 or newer."
            )
        }
        return running
    }

    private func readProcess() -> Int32? {
        var bytes: [UInt8] = []
        while !bytes.contains(UInt8(ascii: "\n")), let more = try? requestPipe.read(upTo: 16 << 10) { bytes += more }
        return try? JSONDecoder().decode(State.self, from: Data(bytes)).pid
    }
}
