import ClusterFile
import ClusterModel
import Glibc
import LinuxSystem
import Synchronization
import Waiting

/// Runs scripts as root through the system's `ssh`, with one shared connection for each machine.
final class SSHConnections: Sendable {
    private struct State {
        /// A private folder for sockets and pinned keys, made at the first call.
        var folder: String?
        /// The hosts that have files there; a host with other keys is another one.
        var hosts: [Host] = []
    }

    private let arguments: SSHArguments
    private let environment: [String]
    private let state = Mutex(State())

    init(_ options: ClusterFile.SSH, environment: [String: String]) {
        arguments = SSHArguments(options: options)
        // ssh runs a ProxyCommand with $SHELL. The ssh of a user's ProxyJump lacks BatchMode, and must not ask either.
        let own = ["SHELL": "/bin/sh", "SSH_ASKPASS_REQUIRE": "never"]
        self.environment = environment.merging(own) { $1 }.map { "\($0)=\($1)" }
    }

    /// Runs a script that has no input, and returns its standard output.
    func run(script: String, on host: Host, waiting: Duration = .zero) async throws(SetupFailure) -> String {
        try await run(RemoteScript(command: "{\n\(script)\n} </dev/null"), on: host, waiting: waiting)
    }

    /// Runs a script, and returns its standard output.
    ///
    /// A script that has begun is never repeated. For the time of `waiting`, a refused login is tried again too.
    func run(
        _ script: RemoteScript,
        on host: Host,
        timeout: Duration = .seconds(1800),
        waiting: Duration = .zero
    ) async throws(SetupFailure) -> String {
        let words = try arguments.arguments(for: host, files: files) + [RemoteScript.remoteCommand]
        // Without a terminal, nothing can wait for an answer that nobody sees.
        let command = ProgramCommand("ssh", words, environment: environment, startsSession: true)
        let isBooting = waiting > .zero
        do {
            // sshd drops some of many connections that arrive at once.
            return try await withRetries(
                Backoff(first: .milliseconds(500), maximum: .seconds(5)),
                attempts: isBooting ? .max : 4,
                within: isBooting ? waiting : .seconds(20),
                if: { error in
                    let kind = (error as? SSHFailure)?.kind
                    return kind == .unreachable || isBooting && kind == .refused
                }
            ) {
                try await Self.attempt(command, script, on: host, timeout: timeout)
            }
        } catch let failure as SSHFailure {
            throw SetupFailure(failure.text)
        } catch is CancellationError {
            throw SetupFailure("interrupted; run the command again")
        } catch {
            throw SetupFailure(ProcessRunner.find("ssh") == nil ? "this computer has no ssh; install it" : "\(error)")
        }
    }

    private static func attempt(
        _ command: ProgramCommand,
        _ script: RemoteScript,
        on host: Host,
        timeout: Duration
    ) async throws -> String {
        let result = try await ProcessRunner.run(command, input: script.bytes, timeout: timeout, outputLimit: 64 << 20)
        guard !result.hasTimedOut else {
            throw SSHFailure(.failed, "\(host.ssh) has not finished within \(timeout.text); run the command again")
        }
        guard !result.isTruncated else { throw SSHFailure(.failed, "\(host.ssh) has printed more than 64 MiB") }
        let output = RemoteScript.output(in: result.output)
        if let output, result.isSuccess { return output }
        let printed = result.errorText.isEmpty ? output ?? result.outputText : result.errorText
        throw SSHFailure(exit: result.exit, hasBegun: output != nil, printed: printed, host: host)
    }

    private func files(of host: Host) throws(SetupFailure) -> SSHArguments.Files {
        do {
            return try state.withLock { state in
                let folder = try state.folder ?? Self.makeFolder()
                state.folder = folder
                let number = state.hosts.firstIndex(of: host) ?? state.hosts.count
                let files = SSHArguments.Files(socket: "\(folder)/\(number)", knownHosts: "\(folder)/\(number).keys")
                guard number == state.hosts.count else { return files }
                try FileSystem.replace(files.knownHosts, with: SSHArguments.knownHosts(of: host))
                state.hosts.append(host)
                return files
            }
        } catch {
            throw SetupFailure("\(error)")
        }
    }

    /// Ignores `TMPDIR`, because the path of a socket must be short.
    private static func makeFolder() throws -> String {
        let folder = "/tmp/godwit-ssh-" + String(UInt64.random(in: 0 ... .max), radix: 36)
        guard unsafe mkdir(folder, 0o700) == 0 else { throw SystemError.last("create folder", folder) }
        return folder
    }

    /// Removes the sockets; each connection ends by itself once it has been idle.
    func close() async {
        guard let folder = state.withLock({ exchange(&$0, with: State()).folder }) else { return }
        bestEffort("remove the sockets of ssh") { try FileSystem.removeAll(folder) }
    }
}
