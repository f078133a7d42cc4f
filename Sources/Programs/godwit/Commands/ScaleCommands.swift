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
        abstract: "Manage autoscaling: start and stop machines as demand changes.",
        discussion:
            "Where a command requires the admin role, users may still give it for the classes of their own pilots.",
        subcommands: [
            ScaleStatus.self, ScalePlan.self, ScaleExplain.self, ScaleSet.self, ScaleRemove.self, ScaleStart.self,
            ScaleStop.self, ScalePause.self, ScaleResume.self, ScaleHold.self, ScaleRelease.self, ScaleImage.self,
        ]
    )
}

/// `godwit scale status`.
struct ScaleStatus: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "status",
        abstract: "Show machine classes (node pools), their machines, cost and problems.",
        discussion: "Days and months are in UTC. See operating/autoscaling.md in the manual. JSON: ScaleReply."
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
        abstract: "Show the next autoscaling actions, and their reasons.",
        discussion: "For a class that is paused it shows what would be done without the pause. JSON: ScaleReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.callAndPrint(.scaleShow, .with { $0.plan = true }, in: context) { $0.scalePlan($1) }
    }
}

/// `godwit scale explain`.
struct ScaleExplain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "explain",
        abstract: "Show past autoscaling decisions, each with its reason and price.",
        discussion: "Changes by administrators are in 'godwit cluster events'. JSON: ScaleReply."
    )

    @Argument(help: ArgumentHelp("Only those about this class or machine.", valueName: "name"))
    var name = ""

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Show this many recent decisions, 1 to 10000.", valueName: "count")
    )
    var limit = 50

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard (1...10_000).contains(limit) else { throw ValidationError("--limit takes 1 to 10000.") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireScaleShowRequest.with {
            $0.about = name
            $0.eventLimit = UInt32(limit)
        }
        return try await options.callAndPrint(.scaleShow, request, in: context) { $0.scaleHistory($1) }
    }
}

/// `godwit scale remove`.
struct ScaleRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a machine class that has no machines.",
        discussion: "'scale set CLASS --minimum 0 --maximum 0' drains and stops its machines. Requires the admin role. "
            + "JSON: ScaleReply."
    )

    @Argument(help: ArgumentHelp("The machine class.", valueName: "class"))
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireScaleSetRequest.with {
            $0.settings.name = name
            $0.remove = true
        }
        return try await options.callAndPrint(.scaleSet, request, in: context) { _, _ in
            ["class \(printable(name)) is removed"]
        }
    }
}

/// `godwit scale start`.
struct ScaleStart: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "start",
        abstract: "Start machines manually, and keep them running.",
        discussion: """
            They keep running regardless of jobs and budget, until 'scale stop' or 'scale resume' names them. Returns \
            immediately. Requires the admin role. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("A class, or one of its machines.", valueName: "name"))
    var name: String

    @Option(help: ArgumentHelp("The number of machines to start.", valueName: "count"))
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
        abstract: "Drain and stop a machine manually, and keep it off.",
        discussion: """
            Its jobs migrate to other nodes or run to completion; 'node drain --now' does not wait for that. It stays \
            off until 'scale start' or 'scale resume' names it. Returns immediately. Requires the admin role. JSON: \
            ScaleReply.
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
        abstract: "Pause autoscaling.",
        discussion: """
            Running machines still cost money. Failed machines are still removed, and 'scale start' and 'scale stop' \
            still work. Requires the admin role. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("The machine class. Default: all.", valueName: "class"))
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
        abstract: "Return a machine class or a machine to autoscaling.",
        discussion: """
            Undoes 'scale pause', 'start' and 'stop', and ends a class's backoff after a failure. Requires the admin \
            role. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("A machine class or a machine. Default: all.", valueName: "name"))
    var name = ""

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("resume", name, in: context)
    }
}

/// `godwit scale hold`.
struct ScaleHold: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "hold",
        abstract: "Start machines for another scheduler, such as Slurm, and keep them running.",
        discussion: """
            For a class with --external. A machine starts when its budget allows, and is not stopped before 'scale \
            release' names it. Returns immediately. See operating/scaling-slurm.md in the manual. Requires the admin \
            role. JSON: ScaleReply.

              godwit scale hold batch-1 batch-2
            """
    )

    @Argument(help: ArgumentHelp("The machines.", valueName: "machine"))
    var machines: [String]

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("hold", "", machines: machines, in: context)
    }
}

/// `godwit scale release`.
struct ScaleRelease: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "release",
        abstract: "Stop machines that another scheduler no longer needs.",
        discussion: """
            Undoes 'scale hold'. Godwit does not see that scheduler's jobs, and does not wait for them. Returns \
            immediately. Requires the admin role. JSON: ScaleReply.

              godwit scale release batch-1 batch-2
            """
    )

    @Argument(help: ArgumentHelp("The machines.", valueName: "machine"))
    var machines: [String]

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.scale("release", "", machines: machines, in: context)
    }
}

/// `godwit scale image`.
struct ScaleImage: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "image",
        abstract: "Print the cloud-init user data with which a machine of a class joins the cluster.",
        discussion: """
            Each machine gets it with its own name and certificate. It installs the package that the class's option \
            'package' names, if there is one. Requires the admin role. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("The machine class.", valueName: "class"))
    var name: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { guard !name.isEmpty else { throw ValidationError("Name a class.") } }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.callAndPrint(.scaleShow, .with { $0.imageOf = name }, in: context) { _, reply in
            reply.image.split(separator: "\n").map { printable(String($0)) }
        }
    }
}

extension ClusterOptions {
    fileprivate func scale(
        _ verb: String,
        _ name: String,
        count: UInt32 = 0,
        machines: [String] = [],
        in context: CommandContext
    ) async throws -> ExitStatus {
        let request = WireScaleActRequest.with {
            $0.verb = verb
            $0.name = name
            $0.count = count
            $0.machines = machines
        }
        return try await callAndPrint(.scaleAct, request, in: context) { $0.scaleStatus($1) }
    }
}
