internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// Holds runc or CRIU up, after they have made a container's namespaces, while the agent sets its network up.
///
/// The hook and the agent speak through two named pipes. Without an agent the hook fails, and so does the start.
final class NetworkHook: Sendable {
    private let question: OwnedDescriptor
    private let answer: OwnedDescriptor

    private struct State: Decodable { var pid: Int32 }

    /// As runc's configuration has it.
    static func declaration(in folder: ContainerFolder) -> RuntimeSpecification.Hook {
        let script =
            #"read -r state; printf '%s\n' "$state" >"$0.question" && read -r word <"$0.answer" && [ "$word" = yes ]"#
        return .init(path: BundledPrograms.shell, args: ["sh", "-c", script, folder.path + "/network"], timeout: 30)
    }

    init(in folder: ContainerFolder) throws(SystemError) {
        func open(_ name: String) throws(SystemError) -> OwnedDescriptor {
            let path = "\(folder.path)/network.\(name)"
            guard unsafe mkfifo(path, 0o600) == 0 else { throw .last("make", path) }
            // For both directions, so that neither side waits for the other to open it.
            return try OwnedDescriptor(opening: path, O_RDWR)
        }
        let first = try open("question")
        answer = try open("answer")
        question = first
    }

    /// Makes a hook fail that waits to open the pipes of a dead agent.
    static func abandon(in folder: ContainerFolder) {
        for name in ["question", "answer"] {
            _ = try? OwnedDescriptor(opening: "\(folder.path)/network.\(name)", O_RDWR)
        }
    }

    /// Runs `launch`, and `setUp` with the container's first process when the hook asks for that.
    func serve(
        during launch: () async throws -> RunningContainer,
        setUp: @escaping @Sendable (Int32) async throws -> Void
    ) async throws -> RunningContainer {
        let serving = Task(name: "container.network") { () -> Bool in
            guard let pid = await onThread({ self.readProcess() }) else { return false }
            do { try await setUp(pid) } catch {
                try? answer.write(Array("no\n".utf8))
                throw error
            }
            try answer.write(Array("yes\n".utf8))
            return true
        }
        let result: Result<RunningContainer, any Error>
        do { result = .success(try await launch()) } catch { result = .failure(error) }
        // Wakes the reader if the hook never ran.
        try? question.write([UInt8(ascii: "\n")])
        let wasAsked = try await serving.value
        let running = try result.get()
        guard wasAsked else {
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
        while !bytes.contains(UInt8(ascii: "\n")), let more = try? question.read(upTo: 16 << 10) { bytes += more }
        return try? JSONDecoder().decode(State.self, from: Data(bytes)).pid
    }
}
