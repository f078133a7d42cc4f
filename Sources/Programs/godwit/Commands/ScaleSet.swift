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
        abstract: "Make or change a class of machines, and show it.",
        discussion: """
            A new class needs --provider, --cpus, --memory, and --maximum or --nodes. A provider is a file in \
            /etc/godwit/providers of an agent. 'none' takes a setting away. Needs the right admin. JSON: ScaleReply.
            """
    )

    @Argument(help: ArgumentHelp("The class; its machines are CLASS-1, CLASS-2, and so on.", valueName: "class"))
    var name: String

    @OptionGroup(title: "Machines") var machines: Machines
    @OptionGroup(title: "How many") var numbers: Numbers
    @OptionGroup(title: "Failures and certificates") var limits: Limits
    @OptionGroup(title: "Global options") var options: ClusterOptions

    struct Machines: ParsableArguments {
        @Option(help: ArgumentHelp("Who starts and stops them.", valueName: "name"))
        var provider: String?

        @Option(
            help: ArgumentHelp("An agent that calls it; may be repeated. Needed if several have it.", valueName: "node")
        )
        var via: [String] = []

        @Option(help: ArgumentHelp("For the provider; may be repeated.", valueName: "key=text"), transform: parseLabel)
        var option: [Label] = []

        @Option(help: ArgumentHelp("Take one away; may be repeated.", valueName: "key"))
        var removeOption: [String] = []

        @Option(help: ArgumentHelp("vCPUs of one, for jobs.", valueName: "vcpus"), transform: parseVCPUs)
        var cpus: Double?

        @Option(help: ArgumentHelp("Memory of one, for jobs.", valueName: "amount"), transform: Limit.bytes)
        var memory: Double?

        @Option(help: ArgumentHelp("GPUs of one.", valueName: "count"))
        var gpus: UInt32?

        @Option(help: ArgumentHelp("Their name, for jobs that ask for a model.", valueName: "text"))
        var gpuModel: String?

        @Option(help: ArgumentHelp("The memory of each.", valueName: "amount"), transform: Limit.bytes)
        var gpuMemory: Double?

        @Option(help: ArgumentHelp("Where they stand. At first the leader's.", valueName: "site"))
        var site: String?

        @Option(help: ArgumentHelp("Of their nodes; may be repeated.", valueName: "key=text"), transform: parseLabel)
        var label: [Label] = []

        @Option(help: ArgumentHelp("Take one away; may be repeated.", valueName: "key"))
        var removeLabel: [String] = []

        @Option(help: ArgumentHelp("Machines that have their own agents and certificates.", valueName: "node,..."))
        var nodes: String?

        @Option(help: ArgumentHelp("Where new ones join. At first nodes of their site.", valueName: "host:port,..."))
        var join: String?
    }

    struct Numbers: ParsableArguments {
        @Option(help: ArgumentHelp("So many are always on.", valueName: "count"))
        var minimum: UInt32?

        @Option(help: ArgumentHelp("No more are on; those beyond it are drained.", valueName: "count"))
        var maximum: UInt32?

        @Option(help: ArgumentHelp("So many more than the jobs need are on.", valueName: "count"))
        var spare: UInt32?

        @Option(help: ArgumentHelp("The same in vCPUs.", valueName: "vcpus"))
        var spareCpus: Double?

        @Option(
            help: ArgumentHelp(
                "One goes after so long without a job. At first its boot, or 1m.",
                valueName: "duration"
            ),
            transform: Limit.seconds
        )
        var idle: Double?

        @Flag(inversion: .prefixedNo, help: "Keep the disk of one that goes, and wake it again.")
        var suspend: Bool?

        @Option(
            help: ArgumentHelp("Until one takes jobs, before one was timed. At first 2m.", valueName: "duration"),
            transform: parseDuration
        )
        var boot: Duration?

        @Option(help: ArgumentHelp("Of one for an hour.", valueName: "amount"))
        var price: Double?

        @Option(help: ArgumentHelp("Stands behind amounts; nothing is converted.", valueName: "word"))
        var currency: String?

        @Option(help: ArgumentHelp("For all of them in a day of UTC.", valueName: "amount"), transform: Limit.number)
        var dayBudget: Double?

        @Option(help: ArgumentHelp("The same for a month.", valueName: "amount"), transform: Limit.number)
        var monthBudget: Double?
    }

    struct Limits: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "One that has not joined by then has failed. At first 3 times --boot, or 10m.",
                valueName: "duration"
            ),
            transform: Limit.seconds
        )
        var bootLimit: Double?

        @Option(
            help: ArgumentHelp("An order to stop is then repeated. At first 5m.", valueName: "duration"),
            transform: parseDuration
        )
        var shutdownLimit: Duration?

        @Option(
            help: ArgumentHelp("After a failure; doubles up to 15m. At first 30s.", valueName: "duration"),
            transform: parseDuration
        )
        var pause: Duration?

        @Option(
            help: ArgumentHelp("Of their certificates. At first 30d.", valueName: "duration"),
            transform: parseDuration
        )
        var certificateLife: Duration?
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireScaleSetRequest()
        (request.removeLabels, request.removeOptions) = (machines.removeLabel, machines.removeOption)
        request.settings = settings
        return try await options.ask(.scaleSet, request, in: context) { $0.machineClass(name, $1) }
    }

    private var settings: WireMachineClass {
        var wire = WireMachineClass()
        func set<Value>(_ field: WritableKeyPath<WireMachineClass, Value>, _ value: Value?) {
            if let value { wire[keyPath: field] = value }
        }
        func list(_ text: String) -> [String] {
            text == "none" ? [""] : text.split(separator: ",").map { trimmed(String($0)) }
        }
        (wire.name, wire.via, wire.options, wire.labels) = (
            name, machines.via, machines.option.byKey, machines.label.byKey
        )
        set(\.provider, machines.provider)
        set(\.vcpus, machines.cpus)
        set(\.memoryBytes, machines.memory)
        set(\.gpus, machines.gpus)
        set(\.gpuModel, machines.gpuModel.map { $0 == "none" ? "" : $0 })
        set(\.gpuMemoryBytes, machines.gpuMemory)
        set(\.site, machines.site)
        set(\.nodes, machines.nodes.map(list))
        set(\.join, machines.join.map(list))
        set(\.minimum, numbers.minimum)
        set(\.maximum, numbers.maximum)
        set(\.spare, numbers.spare)
        set(\.spareVcpus, numbers.spareCpus)
        set(\.idleSeconds, numbers.idle)
        set(\.suspends, numbers.suspend)
        set(\.bootSeconds, numbers.boot?.inSeconds)
        set(\.price, numbers.price)
        set(\.currency, numbers.currency.map { $0 == "none" ? "" : $0 })
        set(\.dayBudget, numbers.dayBudget)
        set(\.monthBudget, numbers.monthBudget)
        set(\.bootLimitSeconds, limits.bootLimit)
        set(\.shutdownLimitSeconds, limits.shutdownLimit?.inSeconds)
        set(\.pauseSeconds, limits.pause?.inSeconds)
        set(\.certificateLifeSeconds, limits.certificateLife?.inSeconds)
        return wire
    }
}
