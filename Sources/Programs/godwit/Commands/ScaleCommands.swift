import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit scale`.
struct ScaleGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scale",
        abstract: "Let machines come and go with the work.",
        subcommands: [
            ScaleStatus.self, ScalePlan.self, ScaleExplain.self, ScaleSet.self, ScaleRemove.self, ScaleStart.self,
            ScaleStop.self, ScalePause.self, ScaleResume.self, ScaleImage.self,
        ]
    )
}

/// `godwit scale status`.
struct ScaleStatus: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "status",
        abstract: "Show classes, their machines, what they cost, and what is wrong.",
        discussion: "Days and months are those of UTC. JSON: ScaleReply."
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.scaleShow)
        } table: {
            $1.scaleStatus($0)
        }
        return .success
    }
}

/// `godwit scale plan`.
struct ScalePlan: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "plan",
        abstract: "Show what happens next to machines, and why.",
        discussion: "For a class that is paused it shows what would be done without the pause. JSON: ScaleReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.scaleShow, .with { $0.plan = true }, in: context) { $0.scalePlan($1) }
    }
}

/// `godwit scale explain`.
struct ScaleExplain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "explain",
        abstract: "Show the decisions about machines, each with its reason and price.",
        discussion: "What administrators did is in 'godwit cluster events'. JSON: ScaleReply."
    )

    @Argument(help: ArgumentHelp("Only those about this class or machine.", valueName: "name"))
    var name = ""

    @Option(help: ArgumentHelp("The newest so many, 1 to 10000.", valueName: "count"))
    var last = 50

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard (1...10_000).contains(last) else { throw ValidationError("--last takes 1 to 10000.") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireScaleShowRequest.with { ($0.about, $0.eventLimit) = (name, UInt32(last)) }
        return try await options.ask(.scaleShow, request, in: context) { $0.scaleStory($1) }
    }
}

/// `godwit scale remove`.
struct ScaleRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a class that has no machines.",
        discussion: "'scale set CLASS --minimum 0 --maximum 0' lets them go. Needs the right admin. JSON: ScaleReply."
    )

    @Argument(help: ArgumentHelp("The class.", valueName: "class"))
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireScaleSetRequest.with { ($0.settings.name, $0.remove) = (name, true) }
        return try await options.ask(.scaleSet, request, in: context) { _, _ in
            ["class \(printable(name)) is removed"]
        }
    }
}

/// `godwit scale start`.
struct ScaleStart: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "start",
        abstract: "Start machines, which then stay on.",
        discussion: """
            They stay, with or without jobs and budget, until 'scale stop' or 'scale resume' names them. Returns at \
            once. Needs the right admin. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("A class, or one of its machines.", valueName: "name"))
    var name: String

    @Option(help: ArgumentHelp("So many machines of the class.", valueName: "count"))
    var count: UInt32 = 1

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { guard count > 0 else { throw ValidationError("--count takes 1 or more.") } }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("start", name, count: count, in: context)
    }
}

/// `godwit scale stop`.
struct ScaleStop: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "stop",
        abstract: "Drain a machine and stop it; it then stays off.",
        discussion: """
            Its jobs move to other nodes, or run to their ends; 'node drain --now' does not wait for that. It stays off \
            until 'scale start' or 'scale resume' names it. Returns at once. Needs the right admin. JSON: ScaleReply.
            """
    )

    @OptionGroup var node: NodeArgument
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("stop", node.node, in: context)
    }
}

/// `godwit scale pause`.
struct ScalePause: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "pause",
        abstract: "Let no machine come or go for the sake of jobs or budgets.",
        discussion: """
            Machines that are on go on costing money. Those that fail are still removed, and 'scale start' and 'scale \
            stop' still work. Needs the right admin. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("The class; all without one.", valueName: "class"))
    var name = ""

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("pause", name, in: context)
    }
}

/// `godwit scale resume`.
struct ScaleResume: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "resume",
        abstract: "Leave a class or a machine to the leader again.",
        discussion: """
            Ends what 'scale pause', 'start' and 'stop' began, and the pause of a class after a failure. Needs the \
            right admin. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("A class or a machine; all without one.", valueName: "name"))
    var name = ""

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("resume", name, in: context)
    }
}

/// `godwit scale image`.
struct ScaleImage: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "image",
        abstract: "Print the cloud-init text that makes a machine of a class a node.",
        discussion: """
            Each machine gets it with its own name and certificate. It installs the package that the class's option \
            'package' names, if there is one. Needs the right admin. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("The class.", valueName: "class"))
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { guard !name.isEmpty else { throw ValidationError("Name a class.") } }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.ask(.scaleShow, .with { $0.imageOf = name }, in: context) { _, reply in
            reply.image.split(separator: "\n").map { printable(String($0)) }
        }
    }
}

extension ClusterOptions {
    fileprivate func scale(
        _ verb: String,
        _ name: String,
        count: UInt32 = 0,
        in context: CommandContext
    ) async throws -> ExitStatus {
        let request = WireScaleActRequest.with { ($0.verb, $0.name, $0.count) = (verb, name, count) }
        return try await ask(.scaleAct, request, in: context) { $0.scaleStatus($1) }
    }
}
