internal import ClusterModel
internal import FoundationEssentials
internal import Glibc
package import LinuxSystem
internal import Waiting

/// A child process that calls the CUDA driver, one request at a time, so that the agent survives a hang or a crash.
///
/// Interrupting a call can corrupt the job's process. So when its caller is cancelled or dies, the helper finishes the
/// current call and exits. The helper uses alarm(2) to kill itself if a call exceeds its timeout.
package final class CUDAHelper: CUDADriver {
    /// The argument with which `godwitd` runs ``serve()``.
    package static let argument = "--cuda-helper"
    /// The argument with which `godwitd` runs ``runTrial(on:)``; a UUID follows it.
    package static let trialArgument = "--cuda-trial"

    private struct Call: Codable {
        var request: CUDARequest
        var seconds: UInt32
    }
    private struct Reply: Codable {
        var state: CUDAProcessState?
        var error: CUDAError?
    }

    package let process: ProcessIdentity
    private let socket: OwnedDescriptor

    /// The command that runs this executable as a helper.
    ///
    /// Inherited `CUDA_` variables are removed, because they could hide devices.
    package static func command(variables: [String] = []) -> ProgramCommand {
        let inherited: [String] = ProcessRunner.environment.filter { !$0.hasPrefix("CUDA_") }
        return ProgramCommand("/proc/self/exe", [argument], environment: inherited + variables, startsSession: true)
    }

    /// Starts a helper, with a socket as its standard input.
    package init(_ command: ProgramCommand = CUDAHelper.command()) throws {
        let socketPair = try OwnedDescriptor.streamPair()
        let socket = try socketPair.writing.duplicate()
        let pid = try ProcessRunner.spawn(command, standardInput: socketPair.reading.rawValue)
        _ = consume socketPair
        self.socket = socket
        process = ProcessIdentity(of: pid) ?? ProcessIdentity(pid: pid, startTicks: 0, boot: "")
        Task(name: "cuda.helper.reap") { await onThread { _ = try? ProcessControl.waitForChild(pid) } }
    }

    @discardableResult
    package func call(_ request: CUDARequest, within timeout: Duration) async throws -> CUDAProcessState? {
        try Task.checkCancellation()
        let call = Call(request: request, seconds: UInt32(clamping: timeout.components.seconds + 2))
        let startTime = ContinuousClock.now
        let reply: Reply? = await withTaskCancellationHandler {
            await onThread { [self] in
                Self.send(call, to: socket.rawValue)
                return Self.receive(from: socket.rawValue, within: timeout)
            }
        } onCancel: {
            close()
        }
        if let reply {
            if let error = reply.error { throw error }
            return reply.state
        }
        try Task.checkCancellation()
        close()
        if let child = try? Pidfd(of: process) { try? child.signal(SIGKILL) }
        guard startTime + timeout <= .now else { throw CUDAError("the helper process ended during \(request.name)") }
        throw CUDAError("\(request.name) did not return within \(timeout.text)")
    }

    /// Makes the helper exit after its current call.
    package func close() { shutdown(socket.rawValue, Int32(SHUT_RDWR)) }

    /// Waits for a helper to exit, even one started by an earlier agent; returns false on timeout.
    package static func waitForExit(of helper: ProcessIdentity, within timeout: Duration) async throws -> Bool {
        try await waitUntil(within: timeout, every: .milliseconds(10)) { !helper.isAlive }
    }

    // MARK: The child

    /// Answers requests on standard input until that is closed.
    package static func serve() {
        ProcessControl.nameThread("godwit-cuda")
        var cachedLibrary: CUDALibrary?
        var kernel: CUDATestKernel?
        while let call: Call = receive(from: 0, within: nil) {
            alarm(call.seconds)
            var reply = Reply()
            do {
                let library = try cachedLibrary ?? CUDALibrary()
                cachedLibrary = library
                switch call.request {
                case .initialize: break
                case .inspect(let process): reply.state = try library.state(of: process)
                case .lock(let process, let timeout): try library.lock(process, timeout: timeout)
                case .checkpoint(let process): try library.checkpoint(process)
                case .restore(let process, let devices): try library.restore(process, devices: devices)
                case .unlock(let process): try library.unlock(process)
                case .loadKernel(let device): kernel = try CUDATestKernel(library, device: device)
                case .runKernel(let duration):
                    guard try kernel?.run(for: duration) != nil else { throw CUDAError("no kernel is loaded") }
                case .allocate(let bytes): try CUDATestKernel.allocate(bytes, library)
                }
            } catch { reply.error = error as? CUDAError ?? CUDAError("\(error)") }
            alarm(0)
            send(reply, to: 0)
        }
        // The driver's exit handlers would block in a process whose CUDA calls are locked for a checkpoint.
        _exit(0)
    }

    /// Runs the test kernel once and exits; it prints the reason for a failure.
    package static func runTrial(on device: String) -> Never {
        do {
            var kernel = try CUDATestKernel(CUDALibrary(), device: device)
            try kernel.run(for: .zero)
        } catch {
            print(error)
            exit(1)
        }
        exit(0)
    }

    // MARK: Lines of JSON

    /// Sends one line; a failure surfaces at the next read.
    private static func send(_ message: some Encodable, to socket: Int32) {
        let line: [UInt8] = Array((try? JSONEncoder().encode(message)) ?? Data()) + [UInt8(ascii: "\n")]
        _ = unsafe Glibc.send(socket, line, line.count, Int32(MSG_NOSIGNAL))
    }

    private static func receive<Message: Decodable>(from socket: Int32, within timeout: Duration?) -> Message? {
        let milliseconds: Int32 = timeout.map { Int32(clamping: $0.nanoseconds / 1_000_000 + 1) } ?? -1
        var line = [UInt8]()
        var buffer = [UInt8](repeating: 0, count: 4096)
        while line.last != UInt8(ascii: "\n"), line.count < 1 << 16 {
            var pollDescriptor = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
            let ready = unsafe poll(&pollDescriptor, 1, milliseconds)
            if ready < 0, errno == EINTR { continue }
            guard ready > 0, case let count = unsafe read(socket, &buffer, buffer.count), count > 0 else { return nil }
            line += buffer.prefix(count)
        }
        return try? JSONDecoder().decode(Message.self, from: Data(line))
    }
}
