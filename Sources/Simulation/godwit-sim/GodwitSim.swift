import ArgumentParser

/// Runs the real policies over virtual time.
@main
struct GodwitSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "godwit-sim",
        abstract: "Simulate Godwit's policies and protocols in virtual time.",
        discussion: """
            The simulator runs the agent's own decision code. Only the node is simulated: jobs share its vCPUs by \
            cgroup weight, up to what each can use. The same seed gives the same run. See operating/simulator.md in \
            the manual.

            --from-cluster is short for `replay --from-cluster`.
            """,
        subcommands: [
            ClusterCommand.self, GossipCommand.self, LeaderCommand.self, PathsCommand.self, QoSCommand.self,
            LinpackCommand.self, GangsCommand.self, GPUsCommand.self, EstimatesCommand.self,
            PassCommand.self, QueueCommand.self, ReplayCommand.self, IdleTrafficCommand.self, TraceCommand.self,
        ]
    )

    static func main() {
        let arguments = Array(CommandLine.arguments.dropFirst())
        // `replay` is not the default subcommand, because a mistyped subcommand would then be reported as a missing
        // trace.
        main(
            arguments.first?.hasPrefix("-") == true && arguments.contains("--from-cluster")
                ? ["replay"] + arguments : arguments
        )
    }
}

/// How results are printed.
enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    case table, json
}
