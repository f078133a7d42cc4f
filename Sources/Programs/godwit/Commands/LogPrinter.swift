import ControlMessages
import FoundationEssentials
import JobModel
import Reports
import SwiftProtobuf
import Synchronization

/// Writes the lines of one job's log in the format that a ``LogReader`` asks for.
struct LogPrinter {
    /// Prevents the writes of several jobs from interleaving.
    private static let writeLock = Mutex(())

    private let reader: LogReader
    private let job: String
    private let context: CommandContext
    private let style: Presentation
    /// Whether each stream is in the middle of a line.
    private var isMidLine = (output: false, error: false)

    init(reader: LogReader, job: String, context: CommandContext) {
        self.reader = reader
        self.job = job
        self.context = context
        style = reader.options.outputOptions.presentation(on: context.output, in: context)
    }

    mutating func show(_ lines: [WireLogLine]) throws {
        if reader.options.outputOptions.output == .json {
            let start = reader.nameWidth == nil ? "{" : "{\"job\":\(try Google_Protobuf_StringValue(job).jsonString()),"
            for line in lines {
                let text = start + (try jsonText(line, isIndented: false)).dropFirst()
                try Self.writeLock.withLock { _ in try context.output.send(text) }
            }
            return
        }
        let name = printable(job)
        let prefix = reader.nameWidth.map { name + String(repeating: " ", count: $0 - name.count) + " | " } ?? ""
        // Consecutive lines of one stream are combined into one write.
        var pending: [UInt8] = []
        var isError = false
        func flush() throws {
            try Self.writeLock.withLock { [pending, isError, context] _ in
                if isError {
                    do { try context.diagnostics.send(pending) } catch is OutputClosed {}
                } else {
                    try context.output.send(pending)
                }
            }
            pending = []
        }
        for line in lines {
            if line.isStderr != isError {
                if !pending.isEmpty { try flush() }
                isError = line.isStderr
            }
            let continues = isError ? isMidLine.error : isMidLine.output
            pending += prefix.utf8
            if reader.labelsMembers, line.hasMember { pending += "[\(line.member)] ".utf8 }
            if reader.showsTimes, !continues { pending += Array("\(style.absoluteTime(line.timeUnixSeconds)) ".utf8) }
            pending += line.text
            if !line.isPartial { pending.append(0x0A) }
            if isError { isMidLine.error = line.isPartial } else { isMidLine.output = line.isPartial }
        }
        if !pending.isEmpty { try flush() }
    }
}
