import ArgumentParser
import ControlMessages
import Methods
import Reports
import SwiftProtobuf

/// `godwit licence`.
struct LicenceGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "licence",
        abstract: "Manage counted software licences.",
        subcommands: [LicenceList.self, LicenceSet.self, LicenceRemove.self]
    )
}

/// `godwit licence list`.
struct LicenceList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the licences, and how many are in use.",
        discussion: "A job asks for them with 'resources: {licences: {solver: 1}}'. JSON: SharesReply."
    )

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.callAndPrint(.sharesShow, WireSharesShowRequest(), in: context) {
            $0.licences($1)
        } names: {
            $0.licences.map(\.name)
        }
    }
}

/// `godwit licence set`.
struct LicenceSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Set how many licences of a name jobs may hold at once.",
        discussion: "A lower total stops no running job. Requires the admin role. JSON: SharesReply."
    )

    @Argument(help: "The licence.")
    var name: String

    @Argument(help: "How many the cluster has.")
    var total: UInt32

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireLicenceSetRequest.with {
            $0.name = name
            $0.total = total
        }
        return try await options.callAndPrint(.licenceSet, request, in: context, warnings: \.warnings) {
            $0.licences($1)
        }
    }
}

/// `godwit licence remove`.
struct LicenceRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a licence that no job needs.",
        discussion: "Requires the admin role. JSON: SharesReply."
    )

    @Argument(help: "The licence.")
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireLicenceSetRequest.with {
            $0.name = name
            $0.remove = true
        }
        return try await options.callAndPrint(.licenceSet, request, in: context) { _, _ in
            ["licence \(name) is removed"]
        }
    }
}
