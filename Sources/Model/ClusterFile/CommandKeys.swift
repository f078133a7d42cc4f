/// A key of a cluster file that stands for the command-line option of the same name: `dayBudget` for `--day-budget`.
struct CommandKey: Sendable {
    /// What the value must be.
    enum Kind: Sendable {
        case text
        /// A number that is not negative.
        case number
        case count
        case vcpus
        case bytes
        case duration
        /// `true` gives the option, and `false` its form with `--no-`.
        case flag
        case choice([String])
    }

    let name: String
    let kind: Kind
    /// Whether the value `none` removes the setting.
    let isRemovable: Bool
    /// The option without its dashes.
    let option: String

    init(_ name: String, _ kind: Kind, isRemovable: Bool = false) {
        self.name = name
        self.kind = kind
        self.isRemovable = isRemovable
        option = name.map { $0.isUppercase ? "-" + $0.lowercased() : String($0) }.joined()
    }

    /// The keys for `godwit scale set`.
    static let machineClass: [Self] = [
        Self("cpus", .vcpus), Self("memory", .bytes), Self("gpus", .count), Self("gpuModel", .text),
        Self("gpuMemory", .bytes, isRemovable: true),
        Self("minimum", .count), Self("maximum", .count), Self("spare", .count), Self("spareCpus", .number),
        Self("idle", .duration, isRemovable: true), Self("suspend", .flag), Self("boot", .duration),
        Self("bootLimit", .duration, isRemovable: true), Self("price", .number),
        Self("dayBudget", .number, isRemovable: true), Self("monthBudget", .number, isRemovable: true),
        Self("external", .flag),
    ]

    /// The keys for `godwit account set`.
    static let account: [Self] = [
        Self("weight", .number), Self("cpus", .vcpus, isRemovable: true), Self("memory", .bytes, isRemovable: true),
        Self("gpus", .number, isRemovable: true), Self("jobs", .count, isRemovable: true),
        Self("timeLimit", .duration, isRemovable: true), Self("highestPriority", .count), Self("shareWork", .flag),
    ]

    /// The keys for `godwit access login set`.
    static let login: [Self] = [
        Self("issuer", .text), Self("clientId", .text), Self("scopes", .text), Self("groupsClaim", .text),
        Self("nameClaim", .text), Self("userinfo", .flag), Self("deviceFlow", .flag), Self("loginFor", .duration),
        Self("membershipFor", .duration), Self("unixUsers", .text),
    ]

    /// The keys for `godwit access login map`.
    static let admission: [Self] = [
        Self("role", .choice(["read", "call", "submit", "admin"])), Self("account", .text), Self("cpus", .vcpus),
        Self("memory", .bytes), Self("gpus", .count), Self("jobs", .count),
    ]

    /// The keys for `godwit volume storage set`.
    static let storage: [Self] = [Self("home", .bytes), Self("userLimit", .bytes)]

    /// The keys for `godwit network enable`.
    static let network: [Self] = [Self("range", .text), Self("mtu", .count)]
}
