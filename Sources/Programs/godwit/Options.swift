import Reports
import JobClient
import ArgumentParser
import JobModel

/// An option whose value is one of a fixed set of words.
protocol WordChoice: ExpressibleByArgument, CaseIterable, RawRepresentable<String>, Sendable {}

// Explicit values that save ArgumentParser from using reflection at every start.
extension WordChoice {
    static var allValueStrings: [String] { allCases.map { $0.rawValue } }
    static var allValueDescriptions: [String: String] { [:] }
    var defaultValueDescription: String { rawValue }
}

/// The values that a command accepts for `--output`.
protocol OutputChoice: WordChoice {
    /// The default.
    static var table: Self { get }
}

/// The global options of commands whose only output formats are table and JSON.
typealias ClusterOptions = GlobalOptions<OutputFormat>
/// The options that choose the output format.
typealias OutputOptions = PrintingOptions<OutputFormat>

/// The standard output formats.
enum OutputFormat: String, OutputChoice {
    /// For people.
    case table
    /// For programs: the proto3 JSON mapping of the messages in proto/control.proto.
    case json
}

/// When colours are used.
enum ColorChoice: String, WordChoice {
    /// On a terminal, unless NO_COLOR is set.
    case auto
    case always, never
}

extension ArgumentHelp {
    fileprivate static var output: Self { Self("Print a table for people, or JSON for programs.", valueName: "format") }
    fileprivate static var color: Self { Self("Use colours.", valueName: "when") }
    fileprivate static var raw: Self { "Pass control characters in logs, names and messages to the terminal." }
}

/// The options for output format, colour and escaping.
struct PrintingOptions<Format: OutputChoice>: ParsableArguments {
    @Option(name: [.customShort("o"), .long], help: .output) var output: Format = .table
    @Option(help: .color) var color: ColorChoice = .auto
    // `Program` applies this flag, so that it also covers error messages.
    @Flag(help: .raw) var raw = false

    /// The colour, Unicode and width settings for a channel.
    func presentation(on channel: OutputChannel, in context: CommandContext) -> Presentation {
        let wantsColor =
            switch color {
            case .always: true
            case .never: false
            case .auto:
                channel.isTerminal && context.environment("NO_COLOR", orEmpty: true).isEmpty
                    && context.environment("TERM") != "dumb"
            }
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].lazy.map { context.environment($0, orEmpty: true) }
            .first { !$0.isEmpty }
        let upper = (locale ?? "").uppercased()
        return Presentation(
            usesColor: wantsColor,
            usesUnicode: upper.hasSuffix("UTF-8") || upper.hasSuffix("UTF8"),
            width: channel.width,
            now: context.now(),
            calendar: context.calendar
        )
    }
}

extension CommandContext {
    fileprivate func environment(_ name: String, orEmpty: Bool) -> String { environment(name) ?? "" }
}

/// The options for the connection, the identity and the output format.
struct GlobalOptions<Format: OutputChoice>: ParsableArguments {
    @Option(
        name: .customLong("agent"),
        help: ArgumentHelp(
            """
            Connect to this agent; may be repeated, and the first that answers is used. Default: GODWIT_AGENT, then \
            the current context (see 'godwit context'), then 127.0.0.1:7420.
            """,
            valueName: "host:port"
        )
    )
    var agents: [String] = []

    @Option(
        help: ArgumentHelp(
            "Certificate, key and CA in one PEM file. Default: GODWIT_IDENTITY, then that of the current context.",
            valueName: "file"
        ),
        completion: .file()
    )
    var identity: String?

    @Option(
        help: ArgumentHelp(
            "The request timeout, such as 5s or 2min. Default: 30s; 15min for checkpoint and restore.",
            valueName: "duration"
        ),
        transform: parseDuration
    )
    var timeout: Duration?

    // These repeat `PrintingOptions`, because in a debug build each nested option group multiplies ArgumentParser's run
    // time.
    @Option(name: [.customShort("o"), .long], help: .output) private var output: Format = .table
    @Option(help: .color) private var color: ColorChoice = .auto
    @Flag(help: .raw) private var raw = false

    var outputOptions: PrintingOptions<Format> {
        var options = PrintingOptions<Format>()
        options.output = output
        options.color = color
        options.raw = raw
        return options
    }

    /// Returns a copy of these options with a standard output format.
    func printing(_ format: OutputFormat) -> ClusterOptions {
        var options = ClusterOptions()
        options.output = format
        options.color = color
        options.raw = raw
        options.agents = agents
        options.identity = identity
        options.timeout = timeout
        return options
    }

    /// Runs `body` with a connection to an agent, and always closes the connection afterwards.
    func withConnection<Result>(
        in context: CommandContext,
        _ body: (any AgentConnection) async throws -> Result
    ) async throws -> Result {
        let request = ConnectionRequest(agents: agents, identity: identity, timeout: timeout)
        return try await context.connect(request).closing(after: body)
    }
}

/// The error for an invalid argument value.
struct ArgumentProblem: Error, CustomStringConvertible, Equatable {
    let description: String
}

/// Parses a duration in job file syntax, but rejects a number without a unit.
func parseDuration(_ text: String) throws -> Duration {
    let malformed = ArgumentProblem(
        description: "write a number and a unit: 250ms, 10s, 5min, 2h, 1d, or a sum like 1h30min"
    )
    let tooLong = ArgumentProblem(description: "longer than 30 years")
    let isClock = text.contains(":")
    guard isClock || text.last?.isLetter == true else { throw malformed }
    var total = Duration.zero
    // Unlike a job file, an option may have its units in any order, so each term is read alone.
    for term in isClock || text.first?.isLetter == true ? [text] : terms(ofSum: text) {
        do { total += try Duration(text: term) } catch { throw error == .tooLong(term) ? tooLong : malformed }
    }
    guard total < .seconds(1_000_000_000) else { throw tooLong }
    return total
}

/// Splits `1h30min` into `1h` and `30min`.
private func terms(ofSum text: String) -> [String] {
    var terms: [String] = []
    var rest = text[...]
    while !rest.isEmpty {
        let end = rest.drop { !$0.isLetter }.drop(while: \.isLetter).startIndex
        terms.append(withPlainNumber(String(rest[..<end])))
        rest = rest[end...]
    }
    return terms
}

/// Normalizes decimal numbers that the job file parser would reject: `.5`, `5.`, and numbers of more than 20 digits.
private func withPlainNumber(_ quantity: String) -> String {
    let digits = quantity.prefix { $0.isNumber || $0 == "." }
    guard digits.contains("."), Double(digits) != nil else { return quantity }
    return String("0\(digits)0".prefix(20)) + quantity.dropFirst(digits.count)
}

/// Reads a positive number of vCPUs.
func parseVCPUs(_ text: String) throws -> Double {
    guard let value = Double(text), value.isFinite, value >= 0.01, value <= 4096 else {
        throw ArgumentProblem(description: "write a number of vCPUs from 0.01 to 4096, for example 1.5")
    }
    return value
}

/// Parses a number of vCPUs, or `none`.
func parseVCPULimit(_ text: String) throws -> VCPULimit {
    if text == "none" { return .none }
    do { return .vcpus(try parseVCPUs(text)) } catch {
        throw ArgumentProblem(description: "write a number of vCPUs from 0.01 to 4096, or none")
    }
}

/// Reads an amount of memory, or `none`.
func parseMemoryLimit(_ text: String) throws -> MemoryLimit {
    text == "none" ? .none : .amount(try parseMemory(text))
}

/// A memory limit, or no limit.
enum MemoryLimit: Sendable, Equatable {
    case none
    case amount(ByteCount)
}

/// A hard CPU limit, or no limit.
enum VCPULimit: Sendable, Equatable {
    case none
    case vcpus(Double)
}

/// Parses a size in job file syntax, but rejects 0 and a number without a unit.
func parseMemory(_ text: String) throws -> ByteCount {
    guard text.contains(where: \.isLetter), let size = try? ByteCount(text: withPlainNumber(trimmed(text))),
        size > .zero, size < .bytes(1 << 60)
    else { throw ArgumentProblem(description: "write an amount with its unit, for example 512MiB or 2GiB") }
    return size
}
