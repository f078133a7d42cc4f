import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods

/// `godwit completions`.
struct CompletionsCommand: GodwitCommand {
    /// The output to print: a shell's completion script, or a list of names.
    enum Kind: String, ExpressibleByArgument, CaseIterable {
        case bash, zsh, fish
        /// The job or node names, which the completion scripts request.
        case jobs, nodes

        static var allValueStrings: [String] { ["bash", "zsh", "fish"] }
    }

    static let configuration = CommandConfiguration.ofCommand(
        commandName: "completions",
        abstract: "Print a shell completion script for commands, job names and node names.",
        discussion: """
            bash: godwit completions bash > /usr/share/bash-completion/completions/godwit
            zsh:  godwit completions zsh > /usr/share/zsh/vendor-completions/_godwit
            fish: godwit completions fish > /usr/share/fish/vendor_completions.d/godwit.fish
            """
    )

    @Argument(help: ArgumentHelp("The shell.", valueName: "shell"))
    var kind: Kind

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        if let script = Self.script(for: kind) {
            try context.output.send(script)
            return .success
        }
        var queryOptions = options
        // The user's shell blocks on this call, so time out quickly even if that yields no names.
        queryOptions.timeout = queryOptions.timeout ?? .milliseconds(500)
        let found = try await queryOptions.withConnection(in: context) { connection in
            guard kind != .nodes else {
                return try await connection.call(.nodeList).nodes.map(\.name)
            }
            var request = WireJobListRequest()
            request.includeEnded = true
            return try await connection.call(.jobList, request).jobs.map(\.name)
        }
        let names = Set(found.map(printable)).sorted()
        if !names.isEmpty { try context.output.send(names.joined(separator: "\n") + "\n") }
        return .success
    }

    /// The script for a shell.
    static func script(for kind: Kind) -> String? {
        let shell: CompletionShell? =
            switch kind {
            case .bash: .bash
            case .zsh: .zsh
            case .fish: .fish
            case .jobs, .nodes: nil
            }
        return shell.map { Godwit.completionScript(for: $0) + "\n" }
    }
}
