import ArgumentParser
import ControlMessages
import JobModel
import Reports
import SwiftProtobuf

/// The options of the commands that print the output of containers.
struct LogOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Only lines written since then: 10min, 2026-11-21T09:00.", valueName: "when"),
        transform: TimeArgument.init
    )
    var since: TimeArgument?

    @Flag(name: [.customShort("f"), .long], help: "Keep printing new output.")
    var follow = false

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Only this many lines from the end of each log.", valueName: "count")
    )
    var tail: UInt32?

    @Flag(help: "Only standard output.")
    var stdout = false

    @Flag(help: "Only standard error.")
    var stderr = false

    @Flag(name: [.customShort("t"), .long], help: "Put the time before each line.")
    var timestamps = false

    @OptionGroup var container: ContainerOption

    func validate() throws {
        if tail == 0 { throw ValidationError("--tail 0 would print nothing; leave it out to print all") }
    }

    /// Creates a reader with these options; with `--follow`, Ctrl-C then ends the command without a message.
    func reader(_ options: ClusterOptions, in context: CommandContext) -> LogReader {
        var request = WireJobLogsRequest()
        request.follow = follow
        request.container = container.name ?? ""
        request.tailLines = tail ?? 0
        request.noStdout = stderr && !stdout
        request.noStderr = stdout && !stderr
        if follow { context.onInterrupt("") }
        var reader = LogReader(request: request, options: options, showsTimes: timestamps)
        reader.since = since?.seconds(in: context) ?? -.infinity
        return reader
    }
}
