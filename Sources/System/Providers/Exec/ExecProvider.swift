internal import HTTPClient
package import ClusterModel
internal import LinuxSystem

/// Starts and stops machines with the administrator's own programs.
///
/// The provider is stateless, because the next call may come from another leader. The programs themselves must
/// therefore be idempotent and check machine tokens, as ``Provider`` requires.
package struct ExecProvider: Provider {
    /// The allowed keys of the provider's configuration file.
    package static let keys = ["kind", "program", "start", "stop", "list", "cloud", "settings", "timeout", "folder"]
    /// The exit status that says "refused, nothing was done": EX_UNAVAILABLE of sysexits(3).
    package static let refusalStatus: Int32 = 69
    /// The limit on concurrent programs; waiting for a slot does not count towards the timeout.
    package static let programLimit = 64
    /// How long a program may run unless the provider's configuration file sets `timeout`.
    package static let defaultTimeout = Duration.seconds(120)

    private let startProgram: String
    private let stopProgram: String
    private let listProgram: String?
    let cloudProgram: String?
    private let timeout: Duration
    private let folder: String
    private let environment: [String]
    private let slots = AsyncSemaphore(limit: programLimit)

    /// Creates the provider from absolute paths, without accessing them.
    ///
    /// Every program gets each of `settings` as an environment variable.
    package init(
        start: String,
        stop: String,
        list: String? = nil,
        cloud: String? = nil,
        settings: [String: String] = [:],
        timeout: Duration = defaultTimeout,
        folder: String,
        environment: [String] = ProcessRunner.environment
    ) {
        startProgram = start
        stopProgram = stop
        listProgram = list
        cloudProgram = cloud
        self.timeout = timeout
        self.folder = folder
        self.environment =
            Programs.environment(from: environment)
            + settings.map { "MACHINE_SETTING_\(ExecCall.variable(of: $0.key))=\($0.value)" }.sorted()
    }

    /// Reads settings whose keys were checked against ``keys``; returns nil after reporting a problem to `reader`.
    ///
    /// Without `defaultFolder` the settings must contain `folder`.
    package init?(_ settings: DocumentMapping, reader: inout DocumentReader, defaultFolder: String? = nil) {
        let problemCount = reader.problems.count
        let program = reader.program("program", of: settings)
        func example(of key: String) -> String? { settings["program"] == nil ? "/usr/local/sbin/\(key)-machine" : nil }
        let start = reader.program("start", of: settings, example: example(of: "start")) ?? program
        let stop = reader.program("stop", of: settings, example: example(of: "stop")) ?? program
        let list = reader.program("list", of: settings) ?? program
        let cloud = reader.program("cloud", of: settings) ?? program
        let values = settings["settings"].map { Self.values($0, path: settings.path("settings"), reader: &reader) }
        let timeout = settings["timeout"].flatMap {
            reader.duration($0, path: settings.path("timeout"), in: .seconds(1) ... .seconds(3600))
        }
        let folderExample = defaultFolder == nil ? "/var/lib/godwit-exec" : nil
        let folder = reader.absolutePath("folder", of: settings, example: folderExample) ?? defaultFolder
        guard let start, let stop, let folder, reader.problems.count == problemCount else { return nil }
        self.init(
            start: start,
            stop: stop,
            list: list,
            cloud: cloud,
            settings: values ?? [:],
            timeout: timeout ?? Self.defaultTimeout,
            folder: folder
        )
    }

    /// Reads the mapping `settings`, whose keys the programs define.
    private static func values(_ node: DocumentNode, path: String, reader: inout DocumentReader) -> [String: String] {
        guard case .mapping(let pairs) = node.content else {
            reader.report(node.position, path, "expected a mapping such as {zone: a}, found \(node.kindText)")
            return [:]
        }
        var values: [String: String] = [:]
        var variables: Set<String> = []
        for (key, value) in pairs where !value.isNull {
            let keyPath = "\(path).\(printable(key.text))"
            let variable = ExecCall.variable(of: key.text)
            guard let text = reader.text(value, path: keyPath) else { continue }
            if !variables.insert(variable).inserted {
                reader.report(key.position, keyPath, "two settings would be MACHINE_SETTING_\(variable); rename one")
            } else if text.unicodeScalars.contains(where: \.isControl) {
                reader.report(value.position, keyPath, "has a control character; write it on one line")
            }
            values[key.text] = text
        }
        return values
    }

    package var canList: Bool { listProgram != nil }

    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
        var call = try ExecCall(launch.isResuming ? "wake" : "start", machine)
        try call.add(launch, name: machine.name)
        _ = try await run(startProgram, call)
    }

    package func suspend(_ machine: MachineIdentity) async throws(ProviderError) {
        _ = try await run(stopProgram, ExecCall("suspend", machine))
    }

    package func destroy(_ machine: MachineIdentity) async throws(ProviderError) {
        _ = try await run(stopProgram, ExecCall("destroy", machine))
    }

    package func list(of clusterID: String) async throws(ProviderError) -> [ProviderMachine] {
        // Throw instead of returning an empty list, which would mean that all machines are gone.
        guard let listProgram else { throw ProviderError(.refused, "there is no program `list`; name one") }
        let result = try await run(listProgram, ExecCall("list", owner: clusterID))
        guard result.output.count < Self.outputLimit else {
            throw ProviderError(.uncertain, "\(listProgram) printed 1 MiB or more; print one line for each machine")
        }
        return try Self.machines(of: clusterID, in: result.output, from: listProgram)
    }

    // MARK: Running

    private static let outputLimit = 1 << 20

    func run(_ program: String, _ call: ExecCall) async throws(ProviderError) -> ProgramResult {
        await slots.acquire()
        defer { slots.release() }
        let commandText = ([program] + call.arguments).joined(separator: " ") + " (\(call.action))"
        guard !Task.isCancelled else { throw ProviderError(.uncertain, "\(commandText) was cancelled") }
        if let problem = Programs.securityProblem(ofProgram: program) { throw ProviderError(.refused, problem) }
        let folder = try Programs.makeFolder(folder)
        defer { call.removeSecrets(in: folder) }
        let variables = environment + (try call.prepare(in: folder))
        let command = ProgramCommand(program, call.arguments, environment: variables, workingDirectory: folder)
        let result: ProgramResult
        do {
            result = try await ProcessRunner.run(command, timeout: timeout, outputLimit: Self.outputLimit)
        } catch let error as SystemError {
            // Only a failure to spawn the program proves that it had no effect.
            throw ProviderError(error.operation == "start" ? .refused : .uncertain, error.description)
        } catch {
            throw ProviderError(.uncertain, "\(commandText) was cancelled")
        }
        if result.isSuccess { return result }
        let line = Programs.lastLine(of: result.errorOutput.isEmpty ? result.output : result.errorOutput)
        let detail = line.isEmpty ? "" : ": \(line)"
        if result.hasTimedOut {
            throw ProviderError(
                .uncertain,
                "\(commandText) was killed after its `timeout` of \(timeout.documentText)\(detail)"
            )
        }
        if result.exit == .exited(code: Self.refusalStatus) {
            throw ProviderError(.refused, "\(commandText) refused\(detail)")
        }
        throw ProviderError(.uncertain, "\(commandText) ended with \(result.exit)\(detail)")
    }

    // MARK: Reading the list

    /// Parses the output of the `list` program.
    ///
    /// One invalid line fails the whole list, because a skipped machine would count as gone.
    private static func machines(
        of clusterID: String,
        in output: [UInt8],
        from program: String
    ) throws(ProviderError) -> [ProviderMachine] {
        let conditions: [Substring: ProviderMachine.Condition] = [
            "running": .running, "stopping": .stopping, "suspended": .suspended,
            "failed": .failed("\(program) lists it as failed"),
        ]
        var (found, seen): ([ProviderMachine], Set<MachineIdentity>) = ([], [])
        for (index, bytes) in output.split(separator: 10, omittingEmptySubsequences: false).enumerated() {
            let line = String(decoding: bytes, as: UTF8.self)
            let fields = line.split(whereSeparator: \.isWhitespace)
            if fields.isEmpty { continue }
            func parseError(_ remedy: String) -> ProviderError {
                ProviderError(.uncertain, "line \(index + 1) of \(program), '\(printable(String(line)))': \(remedy)")
            }
            guard fields.count >= 2, fields.count <= 3 || fields[1] == "failed" else {
                throw parseError("print NAME CONDITION [TOKEN]")
            }
            guard MachineIdentity.isName(fields[0]) else { throw parseError("a name has only letters, digits and -") }
            guard var condition = conditions[fields[1]] else {
                throw parseError("the condition is running, stopping, suspended or failed")
            }
            if fields.count > 3 { condition = .failed(printable(fields[3...].joined(separator: " "))) }
            let token = fields.count >= 3 ? fields[2] : ""
            guard token.isEmpty || (token.utf8.count == 16 && token.allSatisfy(\.isHexDigit)) else {
                throw parseError("print the 16 digits of MACHINE_TOKEN, or no token")
            }
            let identity = MachineIdentity(clusterID: clusterID, name: String(fields[0]), token: String(token))
            guard seen.insert(identity).inserted else { throw parseError("print each machine once") }
            found.append(ProviderMachine(identity, condition))
        }
        return found
    }
}
