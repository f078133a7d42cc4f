import JobModel
import ControlMessages
import Digests
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport

/// A file of this machine on its way to the leader; a folder goes as a tar.
///
/// It is read twice and kept nowhere: once for its digest, and once more for what the leader lacks of it.
struct Upload: Sendable {
    /// Tries in a row that bring it no further.
    private static let tryLimit = 5

    private let path: String
    private let isFolder: Bool
    private(set) var digest = ""
    private var size: UInt64 = 0

    init(path: String, isFolder: Bool) async throws {
        (self.path, self.isFolder) = (path, isFolder)
        let running = try RunningDigest()
        var count: UInt64 = 0
        try await read(from: 0) {
            running.update($0)
            count += UInt64($0.count)
        }
        (digest, size) = (running.text(), count)
    }

    /// Goes on where it broke off, also in a later command.
    func send(options: ClusterOptions, in context: CommandContext) async throws {
        let isShown = context.diagnostics.isTerminal && options.outputOptions.output == .table
        defer { if isShown { context.diagnostics.write(.line("")) } }
        var (furthest, tries, shown) = (UInt64(0), 0, context.now())
        while true {
            do {
                return try await options.withConnection(in: context) {
                    try await send(through: $0) { held, sent in
                        if held > furthest { (furthest, tries) = (held, 0) }
                        guard isShown, context.now() - shown > 0.2 else { return }
                        shown = context.now()
                        let amounts = [sent, size].map { "\(ByteCount.bytes(Int64($0)))" }.joined(separator: " of ")
                        context.diagnostics.write(.line("sending \(printable(path)) ... \(amounts)"))
                    }
                }
            } catch var failure as CommandFailure {
                tries += 1
                guard failure.status == .unreachable, tries < Self.tryLimit else {
                    failure.message = "\(path) was not sent: \(failure.message)"
                    throw failure
                }
                try await context.sleep(.seconds(tries))
            }
        }
    }

    /// `progress` hears what the leader had, and how far the sending is.
    private func send(through agent: any AgentConnection, progress: (UInt64, UInt64) -> Void) async throws {
        do {
            let call = try agent.exchange(.fileUpload, .with { ($0.sha256, $0.sizeBytes) = (digest, size) })
            defer { call.cancel() }
            for try await reply in call.replies {
                if reply.isComplete { return }
                var sent = reply.offsetBytes
                progress(reply.offsetBytes, sent)
                try await read(from: sent) { bytes in
                    try await call.send(.with { $0.data = Data(bytes) })
                    sent += UInt64(bytes.count)
                    progress(reply.offsetBytes, sent)
                }
                call.finish()
            }
        } catch let failure as RPCFailure { throw CommandFailure(failure.wire) }
        throw CommandFailure(.unreachable, "the agent has not said that it has it")
    }

    private func read(from offset: UInt64, _ take: ([UInt8]) async throws -> Void) async throws {
        do {
            guard isFolder else {
                let file = try OwnedDescriptor(opening: path, O_RDONLY)
                try file.seek(to: Int64(clamping: offset))
                while case let bytes = try file.read(upTo: 256 << 10), !bytes.isEmpty { try await take(bytes) }
                return
            }
            // The same folder must give the same bytes.
            let words = ["--create", "--format=gnu", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]
            let tar = try AttachedProgram(ProgramCommand("tar", words + ["--file", "-", "--directory", path, "."]))
            defer { tar.kill() }
            let complaint = Task(name: "upload.errors") { await tar.errors?.lastWords() ?? "" }
            var skipped = Int(clamping: offset)
            while let bytes = await tar.output.read() {
                if bytes.count > skipped { try await take(Array(bytes.dropFirst(skipped))) }
                skipped = max(0, skipped - bytes.count)
            }
            guard await tar.status() == 0 else {
                throw CommandFailure(.failure, "cannot read all of \(path): \(await complaint.value)")
            }
        } catch let error as SystemError { throw CommandFailure(.failure, "\(error)") }
    }
}

extension BlockingStream {
    /// The end of what a program complains of.
    func lastWords() async -> String {
        var all: [UInt8] = []
        while let bytes = await read() { all = (all + bytes).suffix(2000) }
        return String(decoding: all, as: UTF8.self)
    }
}
