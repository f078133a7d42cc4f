import Reports
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit scale set`.
struct ScaleSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Create or change a machine class (node pool), and show it.",
        discussion: """
            A new class needs --provider, --cpus, --memory, and --maximum or --nodes. A provider is a file in \
            /etc/godwit/providers on an agent; see operating/providers.md in the manual. 'none' removes a setting. \
            Requires the admin role, except for a class of your own pilots, named USER--NAME; see using/hpc.md. \
            JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("The class; its machines are CLASS-1, CLASS-2, and so on.", valueName: "class"))
    var name: String

    @OptionGroup(title: "Machines") var machines: Machines
    @OptionGroup(title: "Number of machines") var numbers: Numbers
    @OptionGroup(title: "Pilots") var pilots: Pilots
    @OptionGroup(title: "Failures and certificates") var limits: Limits
    @OptionGroup(title: "Global options") var options: ClusterOptions

    struct Machines: ParsableArguments {
        @Option(help: ArgumentHelp("The provider that starts and stops the machines.", valueName: "name"))
        var provider: String?

        @Option(
            help: ArgumentHelp(
                "An agent that calls the provider; may be repeated. Required if several agents have it.",
                valueName: "node"
            )
        )
        var via: [String] = []

        @Option(
            help: ArgumentHelp("An option for the provider; may be repeated.", valueName: "key=text"),
            transform: parseLabel
        )
        var option: [Label] = []

        @Option(help: ArgumentHelp("Remove one; may be repeated.", valueName: "key"))
        var removeOption: [String] = []

        @Option(help: ArgumentHelp("vCPUs per machine, available to jobs.", valueName: "vcpus"), transform: parseVCPUs)
        var cpus: Double?

        @Option(
            help: ArgumentHelp("Memory per machine, available to jobs.", valueName: "amount"),
            transform: Limit.bytes
        )
        var memory: Double?

        @Option(help: ArgumentHelp("GPUs per machine.", valueName: "count"))
        var gpus: UInt32?

        @Option(help: ArgumentHelp("The GPU model, for jobs that request one.", valueName: "text"))
        var gpuModel: String?

        @Option(help: ArgumentHelp("Memory per GPU.", valueName: "amount"), transform: Limit.bytes)
        var gpuMemory: Double?

        @Option(help: ArgumentHelp("The machines' site. Initially the leader's.", valueName: "site"))
        var site: String?

        @Option(
            help: ArgumentHelp("A label for the machines' nodes; may be repeated.", valueName: "key=text"),
            transform: parseLabel
        )
        var label: [Label] = []

        @Option(help: ArgumentHelp("Remove one; may be repeated.", valueName: "key"))
        var removeLabel: [String] = []

        @Option(
            help: ArgumentHelp("Existing machines that have their own agents and certificates.", valueName: "node,...")
        )
        var nodes: String?

        @Option(
            help: ArgumentHelp(
                "The addresses that new machines join. Initially nodes of their site.",
                valueName: "host:port,..."
            )
        )
        var join: String?

        @Flag(
            inversion: .prefixedNo,
            help: "The machines are their site's gateways: they start with its first machine and stop after its last."
        )
        var gateway: Bool?
    }

    struct Numbers: ParsableArguments {
        @Option(help: ArgumentHelp("The minimum number of running machines.", valueName: "count"))
        var minimum: UInt32?

        @Option(
            help: ArgumentHelp("The maximum number of running machines; any excess is drained.", valueName: "count")
        )
        var maximum: UInt32?

        @Option(help: ArgumentHelp("The number of machines to run in addition to what jobs need.", valueName: "count"))
        var spare: UInt32?

        @Option(help: ArgumentHelp("The same spare capacity, in vCPUs.", valueName: "vcpus"))
        var spareCpus: Double?

        @Option(
            help: ArgumentHelp(
                "Stop a machine after this idle time. Initially its boot time, at least 1m; 1m for pilots.",
                valueName: "duration"
            ),
            transform: Limit.seconds
        )
        var idle: Double?

        @Flag(inversion: .prefixedNo, help: "Suspend idle machines, keeping their disks, instead of deleting them.")
        var suspend: Bool?

        @Flag(
            inversion: .prefixedNo,
            help: "The machines run only another scheduler's jobs; see operating/scaling-slurm.md in the manual."
        )
        var external: Bool?

        @Option(
            help: ArgumentHelp(
                "The expected boot time, used until one is measured. Initially 2m.",
                valueName: "duration"
            ),
            transform: parseDuration
        )
        var boot: Duration?

        @Option(help: ArgumentHelp("The price per machine and hour.", valueName: "amount"))
        var price: Double?

        @Option(help: ArgumentHelp("The label printed after amounts; nothing is converted.", valueName: "word"))
        var currency: String?

        @Option(help: ArgumentHelp("The class's budget per day (UTC).", valueName: "amount"), transform: Limit.number)
        var dayBudget: Double?

        @Option(help: ArgumentHelp("The class's budget per month (UTC).", valueName: "amount"), transform: Limit.number)
        var monthBudget: Double?
    }

    struct Pilots: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "Makes the machines pilots: batch jobs that run this long. Budgets then count core hours.",
                valueName: "duration"
            ),
            transform: Limit.seconds
        )
        var timeLimit: Double?

        @Option(
            help: ArgumentHelp(
                "Jobs leave a pilot this long before its end. Initially a quarter of --time-limit, at most 5m.",
                valueName: "duration"
            ),
            transform: Limit.seconds
        )
        var drainTime: Double?
    }

    struct Limits: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "A machine that has not joined after this time has failed. Initially 3 times --boot, at least 10m; "
                    + "7d for pilots.",
                valueName: "duration"
            ),
            transform: Limit.seconds
        )
        var bootLimit: Double?

        @Option(
            help: ArgumentHelp("Repeat a stop request after this time. Initially 5m.", valueName: "duration"),
            transform: parseDuration
        )
        var shutdownLimit: Duration?

        @Option(
            help: ArgumentHelp("The backoff after a failure; doubles up to 15m. Initially 30s.", valueName: "duration"),
            transform: parseDuration
        )
        var pause: Duration?

        @Option(
            help: ArgumentHelp("The lifetime of the machines' certificates. Initially 30d.", valueName: "duration"),
            transform: parseDuration
        )
        var certificateLife: Duration?
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireScaleSetRequest()
        request.removeLabels = machines.removeLabel
        request.removeOptions = machines.removeOption
        request.settings = settings
        func ignored(by reply: WireScaleReply) -> String? {
            let stored = reply.classes.first { $0.name == name }
            if numbers.external == true, stored?.isExternal != true { return "--external" }
            return machines.gateway == true && stored?.isGateway != true ? "--gateway" : nil
        }
        return try await options.callAndPrint(.scaleSet, request, in: context, ignored: ignored) {
            $0.machineClass(name, $1)
        }
    }

    private var settings: WireMachineClass {
        var wire = WireMachineClass()
        func set<Value>(_ field: WritableKeyPath<WireMachineClass, Value>, _ value: Value?) {
            if let value { wire[keyPath: field] = value }
        }
        func list(_ text: String) -> [String] {
            text == "none" ? [""] : text.split(separator: ",").map { trimmed(String($0)) }
        }
        wire.name = name
        wire.via = machines.via
        wire.options = machines.option.byKey
        wire.labels = machines.label.byKey
        set(\.provider, machines.provider)
        set(\.vcpus, machines.cpus)
        set(\.memoryBytes, machines.memory)
        set(\.gpus, machines.gpus)
        set(\.gpuModel, machines.gpuModel.map { $0 == "none" ? "" : $0 })
        set(\.gpuMemoryBytes, machines.gpuMemory)
        set(\.site, machines.site)
        set(\.nodes, machines.nodes.map(list))
        set(\.join, machines.join.map(list))
        set(\.isGateway, machines.gateway)
        set(\.minimum, numbers.minimum)
        set(\.maximum, numbers.maximum)
        set(\.spare, numbers.spare)
        set(\.spareVcpus, numbers.spareCpus)
        set(\.idleSeconds, numbers.idle)
        set(\.suspends, numbers.suspend)
        set(\.isExternal, numbers.external)
        set(\.bootSeconds, numbers.boot?.inSeconds)
        set(\.price, numbers.price)
        set(\.currency, numbers.currency.map { $0 == "none" ? "" : $0 })
        set(\.dayBudget, numbers.dayBudget)
        set(\.monthBudget, numbers.monthBudget)
        set(\.timeLimitSeconds, pilots.timeLimit)
        set(\.drainTimeSeconds, pilots.drainTime)
        set(\.bootLimitSeconds, limits.bootLimit)
        set(\.shutdownLimitSeconds, limits.shutdownLimit?.inSeconds)
        set(\.pauseSeconds, limits.pause?.inSeconds)
        set(\.certificateLifeSeconds, limits.certificateLife?.inSeconds)
        return wire
    }
}
