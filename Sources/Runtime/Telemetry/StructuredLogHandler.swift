import ClusterModel
internal import Glibc
package import Logging
import Synchronization

/// Writes one line per log message to standard error, as text for people or as JSON for collectors.
///
/// Text: `2026-01-31T12:00:00.250Z warning job.start: the image is missing job=solver node=n1`. JSON: one object per
/// line with `time`, `level`, `message`, `source` and the metadata under `metadata`. Each line is a single `write(2)`,
/// so lines of several threads do not mix. Notices, warnings and errors that repeat are bounded by ``RepeatedLines``.
/// Control characters are escaped, because much of the logged text comes from peers and jobs.
package struct StructuredLogHandler: LogHandler {
    /// The output format.
    package enum Format: String, Sendable, CaseIterable {
        case text
        case json
    }

    package var metadata: Logger.Metadata = [:]
    package var logLevel: Logger.Level
    private let label: String
    private let format: Format
    private let now: @Sendable () -> String
    /// The recent output of all loggers of a process.
    package final class SharedHistory: Sendable {
        let repeated = Mutex(RepeatedLines())
        package let lines = RecentLines()

        package init() {}
    }
    private let history: SharedHistory

    /// Makes the handler of one logger; `now` gives the time of a line as RFC 3339, `history` is shared by all loggers.
    package init(
        label: String,
        level: Logger.Level,
        format: Format,
        history: SharedHistory = SharedHistory(),
        now: @escaping @Sendable () -> String
    ) {
        self.history = history
        self.label = label
        logLevel = level
        self.format = format
        self.now = now
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        var fields = metadata
        if let eventMetadata = event.metadata {
            fields.merge(eventMetadata) { _, new in new }
        }
        if let error = event.error {
            fields["error"] = "\(error)"
        }
        var sorted = fields.sorted { $0.key < $1.key }
        if event.level >= .notice {
            let metadataText = sorted.map { "\($0.key)=\($0.value)" }.joined(separator: " ")
            let omitted = history.repeated.withLock { $0.admit("\(label) \(event.message) \(metadataText)", now: .now) }
            guard let omitted else { return }
            if omitted > 0 { sorted.append(("omitted", "\(omitted) like this")) }
        }
        let line =
            switch format {
            case .text: textLine(level: event.level, message: event.message.description, fields: sorted)
            case .json: jsonLine(level: event.level, message: event.message.description, fields: sorted)
            }
        history.lines.append(line.dropLast())
        // A failure to write the log cannot be reported anywhere.
        let bytes = Array(line.utf8)
        _ = unsafe bytes.withUnsafeBytes { unsafe write(STDERR_FILENO, $0.baseAddress, $0.count) }
    }

    func textLine(level: Logger.Level, message: String, fields: [(key: String, value: Logger.MetadataValue)]) -> String
    {
        let pairs = fields.map { " \($0.key)=\(quotedIfNeeded($0.value.description))" }.joined()
        return escapingControls("\(now()) \(level.rawValue) \(label): \(oneLine(message))\(pairs)\n")
    }

    func jsonLine(level: Logger.Level, message: String, fields: [(key: String, value: Logger.MetadataValue)]) -> String
    {
        let pairs = fields.map { "\(jsonString($0.key)):\(jsonString($0.value.description))" }.joined(separator: ",")
        return #"{"time":\#(jsonString(now())),"level":"\#(level.rawValue)","source":\#(jsonString(label)),"#
            + escapingControls(#""message":\#(jsonString(message)),"metadata":{\#(pairs)}}"#) + "\n"
    }

    private func oneLine(_ text: String) -> String {
        String(text.map { $0.isNewline ? " " : $0 })
    }

    private func quotedIfNeeded(_ text: String) -> String {
        text.isEmpty || text.contains { $0 == " " || $0 == "\"" || $0 == "=" || $0.isNewline } ? jsonString(text) : text
    }
}
