import ArgumentParser

/// The choice of one of a job's containers.
struct ContainerOption: ParsableArguments {
    @Option(
        name: [.customShort("c"), .customLong("container")],
        help: ArgumentHelp("An init container or a sidecar, instead of the main container.", valueName: "name")
    )
    var name: String?
}
