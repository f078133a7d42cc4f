import ArgumentParser

/// Runs the real policies over virtual time.
@main
struct GodwitSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "godwit-sim",
        abstract: "Try Godwit's policies over virtual time, before buying a node.",
        discussion: """
            The code that decides here is the code that decides in the agent; only the node is simulated: jobs share its
            vCPUs by cgroup weight, each as far as it can use them, and nothing is left idle. The same seed gives the same run.

            --from-cluster is short for `replay --from-cluster`.
            """,
        subcommands: [
            ClusterCommand.self, GossipCommand.self, LeaderCommand.self, PathsCommand.self, QoSCommand.self,
            LinpackCommand.self,
            PassCommand.self, QueueCommand.self, ReplayCommand.self, RestCommand.self, TraceCommand.self,
        ]
    )

    static func main() {
        let words = Array(CommandLine.arguments.dropFirst())
        // A default subcommand would turn every mistyped one into a trace that is not found.
        main(words.first?.hasPrefix("-") == true && words.contains("--from-cluster") ? ["replay"] + words : words)
    }
}

/// How results are printed.
enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    case table, json
}
