import ArgumentParser

/// `godwit site`.
struct SiteGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site",
        abstract: "Manage the sites of the cluster.",
        subcommands: [SiteSet.self]
    )
}
