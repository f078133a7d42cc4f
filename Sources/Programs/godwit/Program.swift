import Reports
import ArgumentParser
import ControlAPI
import LinuxSystem
import TLS

/// The program's entry point.
@main
enum Program {
    /// Whether the command line contains `--`, which ArgumentParser does not expose.
    @TaskLocal static var hasTerminator = false

    static func main() async {
        SystemThread.limitMallocArenas()
        let arguments = SlurmProgram.arguments(of: CommandLine.arguments)
        SlurmProgram.execStepIfInJob(arguments)
        let identity = PreloadedIdentity(likelyPath: likelyIdentity(in: arguments))
        // Prepare the connection while the arguments are parsed, since nearly every command connects.
        if arguments != ["--version"] {
            try? SystemThread.startOnOtherCPU(name: "warm-up") {
                TLSContext.skipLegacyCiphers()
                ControlClient.warmUp(identity)
            }
        }
        let status = await execute(arguments, in: .live(identity))
        endProcess(status)
    }

    /// Guesses the value of `--identity` before parsing.
    ///
    /// The guess is used to preload the identity file. A wrong guess only costs time.
    static func likelyIdentity(in arguments: [String]) -> String? {
        let leadingArguments = arguments.prefix { $0 != "--" }
        if let index = leadingArguments.firstIndex(of: "--identity") {
            return leadingArguments.dropFirst(index + 1).first
        }
        return leadingArguments.first { $0.hasPrefix("--identity=") }.map { String($0.dropFirst("--identity=".count)) }
    }

    /// Runs one command line, and prints any error as one line on standard error.
    static func execute(_ arguments: [String], in context: CommandContext) async -> ExitStatus {
        defer { for channel in [context.output, context.diagnostics] { channel.finish() } }
        if let slurm = SlurmProgram(arguments) { return await slurm.run(in: context) }
        // Parse before the first `await`, which has to wait for another thread to start.
        let command = parseSubcommand(hoistingGlobalOptions(arguments))
        return await RawText.$isEnabled.withValue(arguments.prefix { $0 != "--" }.contains("--raw")) {
            await $hasTerminator.withValue(arguments.contains("--")) { await run(command, arguments, in: context) }
        }
    }

    private static func run(
        _ direct: (any GodwitCommand)?,
        _ arguments: [String],
        in context: CommandContext
    ) async -> ExitStatus {
        do {
            if let direct { return try await direct.run(in: context) }
            if arguments == ["--version"] {
                try context.output.send("\(Godwit.version)\n")
                return .success
            }
            if arguments == ["help", "examples"] {
                try context.output.send(HelpText.allExamples())
                return .success
            }
            if arguments == ["help", "job-file"] {
                let style = try OutputOptions.parse([]).presentation(on: context.output, in: context)
                try context.output.send(style.jobFileHelp().joined(separator: "\n") + "\n")
                return .success
            }
            let arguments = hoistingGlobalOptions(arguments)
            if let correction = CommandSuggestions.correction(arguments) { throw CommandFailure(.usage, correction) }
            let parsed = try Godwit.parseAsRoot(arguments)
            guard let command = parsed as? any GodwitCommand else {
                var group = parsed
                try group.run()
                return .success
            }
            return try await command.run(in: context)
        } catch let failure as CommandFailure {
            failure.report(in: context)
            return failure.status
        } catch is OutputClosed {
            // A closed pipe, as in `godwit job list | head -1`, is not an error.
            return .success
        } catch {
            return reportParserError(error, in: context)
        }
    }

    /// Parses only the named subcommand, and returns nil on any error or a request for help.
    ///
    /// This fast path avoids building the tree of all commands. Anything that fails here is parsed again through the
    /// tree, which produces the error message.
    private static func parseSubcommand(_ arguments: [String]) -> (any GodwitCommand)? {
        guard var found = Godwit.commands.first(where: { $0.key == arguments.first })?.value else { return nil }
        var rest = arguments.dropFirst()
        while let word = rest.first,
            let next = found.configuration.subcommands.first(where: { $0.configuration.commandName == word })
        {
            found = next
            rest = rest.dropFirst()
        }
        guard let command = found as? any GodwitCommand.Type else { return nil }
        return try? command.parseAsRoot(Array(rest)) as? any GodwitCommand
    }

    /// Prints the help or usage error that ArgumentParser threw, and returns the exit status.
    private static func reportParserError(_ error: any Error, in context: CommandContext) -> ExitStatus {
        if Godwit.exitCode(for: error) == .success {
            let columns = context.output.width.map { min($0, 120) } ?? 100
            context.output.write(HelpText.arranged(Godwit.fullMessage(for: error, columns: columns), columns: columns))
            return .success
        }
        let message = oneLine(Godwit.message(for: error))
        let help = helpCommand(in: Godwit.fullMessage(for: error)) ?? "godwit --help"
        let lowered = message.prefix(1).lowercased() + message.dropFirst()
        let trimmed = lowered.hasSuffix(".") ? String(lowered.dropLast()) : lowered
        context.diagnostics.write("godwit: \(trimmed); see '\(help)'\n")
        return .usage
    }

    /// Extracts the help command from ArgumentParser's hint `See 'godwit job --help' for ...`.
    private static func helpCommand(in text: String) -> String? {
        let marker = "See '"
        guard let start = text.firstRange(of: marker) else { return nil }
        let rest = text[start.upperBound...]
        return rest.firstIndex(of: "'").map { String(rest[..<$0]) }
    }

    /// Moves global options from before or within a command's name to just after it.
    ///
    /// ArgumentParser gives a command only the options that follow its name, but users also write `godwit -o json job
    /// list`. The options cannot move to the end, because `run` and `job exec` pass trailing arguments to the
    /// container.
    static func hoistingGlobalOptions(_ arguments: [String]) -> [String] {
        guard arguments.prefix(3).contains(where: { $0.hasPrefix("-") }) else { return arguments }
        let optionsWithValue = ["--agent", "--identity", "--timeout", "--color", "--output", "-o"]
        var leadingArguments = [String]()
        var globalOptions = [String]()
        var rest = arguments[...]
        var command: (any ParsableCommand.Type)?
        while let first = rest.first, command?.configuration.subcommands.isEmpty != true {
            if optionsWithValue.contains(String(first.prefix { $0 != "=" })) || first == "--raw" {
                let count = optionsWithValue.contains(first) ? 2 : 1
                globalOptions += rest.prefix(count)
                rest = rest.dropFirst(count)
            } else if let next = subcommand(first, of: command) {
                leadingArguments.append(rest.removeFirst())
                command = next
            } else {
                // The word is an unknown command, or an argument of a group's default command. Keep it before the
                // options, so that an error message can name it.
                let end = rest.firstIndex(of: "--") ?? rest.endIndex
                return leadingArguments + rest[..<end] + globalOptions + rest[end...]
            }
        }
        return leadingArguments + globalOptions + rest
    }

    /// Finds a subcommand of a group, or of the root if `group` is nil.
    private static func subcommand(_ word: String, of group: (any ParsableCommand.Type)?) -> (any ParsableCommand.Type)?
    {
        guard let group else { return Godwit.commands.first { $0.key == word }?.value }
        return group.configuration.subcommands.first {
            $0.configuration.commandName == word || $0.configuration.aliases.contains(word)
        }
    }
}
