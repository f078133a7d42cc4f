import ControlMessages
import JobClient
import Methods
import Reports
import SwiftProtobuf

/// Prints the access log of a service or a stack, which each ingress node keeps for its own requests.
struct AccessLogReader {
    /// One service's log on one node.
    private struct Source {
        var request: WireAccessLogRequest
        var pending: ArraySlice<WireAccessLogEntry> = []
        var hasMore = true
        var failure: CommandFailure?
    }

    var options: ClusterOptions
    /// How many entries to print from the end; nil prints all.
    var tail: UInt32?
    var follows: Bool
    /// Entries before this Unix time are left out.
    var since: Double

    func print(_ service: WireService, in context: CommandContext) async throws -> ExitStatus {
        var sources: [Source] = []
        for member in [service] + service.services {
            for node in member.ingressNodes {
                var request = WireAccessLogRequest()
                request.service = member.id
                request.node = node
                request.tailLines = tail ?? 0
                sources.append(Source(request: request))
            }
        }
        guard !sources.isEmpty else {
            throw CommandFailure(.notFound, "no ingress node serves a route of this service, so it has no access log")
        }
        var last: ArraySlice<WireAccessLogEntry> = []
        try await merge(&sources, in: context) { entries in
            guard let tail else { return try show(entries, in: context) }
            last = (last + entries).suffix(Int(tail))
        }
        try show(Array(last), in: context)
        // Only a node that does not answer may do so later.
        while follows, sources.contains(where: { [nil, .unreachable, .timedOut].contains($0.failure?.status) }) {
            try await context.sleep(.seconds(1))
            for index in sources.indices { sources[index].hasMore = true }
            try await merge(&sources, in: context) { try show($0, in: context) }
        }
        return sources.compactMap(\.failure).last?.status ?? .success
    }

    /// Reads all sources to their ends, and passes their entries on in the order of time.
    private func merge(
        _ sources: inout [Source],
        in context: CommandContext,
        _ receive: ([WireAccessLogEntry]) throws -> Void
    ) async throws {
        while true {
            for index in sources.indices {
                while sources[index].pending.isEmpty, sources[index].hasMore {
                    try await fill(&sources[index], in: context)
                }
            }
            // No source can still bring an entry from before this time.
            let limit = sources.filter(\.hasMore).compactMap(\.pending.last?.timeUnixSeconds).min()
            var entries: [WireAccessLogEntry] = []
            for index in sources.indices {
                let pending = sources[index].pending
                guard let end = pending.lastIndex(where: { $0.timeUnixSeconds <= limit ?? .infinity }) else { continue }
                entries += pending[...end]
                sources[index].pending = pending[(end + 1)...]
            }
            try receive(entries.sorted { $0.timeUnixSeconds < $1.timeUnixSeconds })
            if limit == nil { return }
        }
    }

    /// Reads a source's next page; a failure is reported once, and the other sources go on.
    private func fill(_ source: inout Source, in context: CommandContext) async throws {
        do {
            let request = source.request
            let reply = try await options.withConnection(in: context) { try await $0.call(.serviceAccessLog, request) }
            source.request.cursor = reply.cursor
            source.pending = reply.entries[...]
            source.hasMore = reply.isPartial
            source.failure = nil
        } catch let failure as CommandFailure {
            try Task.checkCancellation()
            if source.failure == nil {
                let message = "the requests to \(source.request.node) are missing: \(failure.message)"
                CommandFailure(failure.status, message).report(in: context)
            }
            source.failure = failure
            source.hasMore = false
        }
    }

    private func show(_ received: [WireAccessLogEntry], in context: CommandContext) throws {
        let entries = received.filter { $0.timeUnixSeconds >= since }
        guard !entries.isEmpty else { return }
        let style = options.outputOptions.presentation(on: context.output, in: context)
        let lines = try entries.map { entry -> String in
            if options.outputOptions.output == .json { return try jsonText(entry, isIndented: false) }
            let fields: [String] = [
                style.absoluteTime(entry.timeUnixSeconds), entry.client, entry.user, entry.method,
                entry.host + entry.path, entry.status == 0 ? "" : "\(entry.status)", "\(entry.bytes)B",
                "\((entry.seconds * 1000).rounded().description.prefix { $0 != "." })ms",
            ]
            return fields.map { $0.isEmpty ? "-" : printable($0) }.joined(separator: " ") + "\n"
        }
        try context.output.send(lines.joined())
    }
}
