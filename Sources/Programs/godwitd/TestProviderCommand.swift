import Agent
import ArgumentParser

/// `godwitd test-provider`.
struct TestProviderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "test-provider",
        abstract: "Check that a provider does what Godwit relies on, with real machines.",
        discussion: """
            Starts, suspends and destroys five machines, at most three at a time. In a cloud it also makes a network, \
            a public address, a route and an image. The cloud bills all of these. They get an owner of their own, \
            and are removed at the end, also after a failure. No agent or cluster is needed.

            Exit codes: 0 passed, 1 failed, 64 usage error, 78 invalid file. See operating/providers.md in the manual.

              godwitd test-provider /etc/godwit/providers/aws.yaml --option image=ami-0123 --option type=t3.micro
            """
    )

    @Argument(help: "The provider's file, such as /etc/godwit/providers/aws.yaml.")
    var file: String

    @Option(
        name: .customLong("option"),
        help: ArgumentHelp("An option of the machines, as in a class; may be repeated.", valueName: "key=value")
    )
    var options: [String] = []

    @Flag(help: "Test only what autoscaling needs, in the network that the options name.")
    var machinesOnly = false

    @Option(help: ArgumentHelp("Only remove what an interrupted test has left.", valueName: "owner"))
    var clean: String?

    func run() async throws {
        var values: [String: String] = [:]
        for option in options {
            let parts = option.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, values.updateValue(parts[1], forKey: parts[0]) == nil else {
                throw ValidationError("--option takes key=value, once for each key")
            }
        }
        try await AgentProgram.exitOnFailure {
            try await AgentProgram.testProvider(
                path: file,
                options: values,
                isMachinesOnly: machinesOnly,
                leftoversOf: clean
            )
        }
    }
}
