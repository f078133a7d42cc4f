import DatasetFiles
import JobClient
import JobModel
import LinuxSystem
import Reports
import Transport

/// Shows the progress and the warnings of transfers on standard error.
final class TransferDisplay {
    private let context: CommandContext
    private let showsProgress: Bool
    private var lastProgressAt: Double?
    private var hasLine = false

    init(_ options: ClusterOptions, in context: CommandContext) {
        self.context = context
        showsProgress = context.diagnostics.isTerminal && options.outputOptions.output == .table
    }

    func show(_ event: TransferEvent) {
        switch event {
        case .progress(let phase, let done, let total):
            guard showsProgress, case let now = context.now() else { return }
            lastProgressAt = lastProgressAt ?? now
            guard now - (lastProgressAt ?? now) > 0.2 else { return }
            lastProgressAt = now
            hasLine = true
            context.diagnostics.write(
                .line("\(phase.rawValue) ... \(ByteCount.bytes(done)) of \(ByteCount.bytes(total))")
            )
        case .warning(let text):
            clearLine()
            context.warn(text)
        case .ended:
            clearLine()
            lastProgressAt = nil
        }
    }

    private func clearLine() { if exchange(&hasLine, with: false) { context.diagnostics.write(.line("")) } }
}

extension CommandContext {
    /// Where the digests of a project's large files are remembered; nil without a home folder.
    var uploadCacheFolder: String? {
        let folders = [environment("XDG_CACHE_HOME"), environment("HOME").map { $0 + "/.cache" }]
        return folders.compactMap(\.self).first { $0.hasPrefix("/") }.map { $0 + "/godwit/digests" }
    }
}

extension ClusterOptions {
    /// Runs a transfer of `NAME` or `NAME@VERSION` with its display, and converts its errors to `CommandFailure`.
    func transfer<Value>(
        _ name: String,
        in context: CommandContext,
        _ body: (DatasetTransfer) async throws -> Value
    ) async throws -> Value {
        let request = ConnectionRequest(agents: agents, identity: identity, timeout: timeout)
        let transfer = DatasetTransfer(name, sleep: context.sleep) { try await context.connect(request) }
        transfer.report = TransferDisplay(self, in: context).show
        transfer.cacheFolder = context.uploadCacheFolder
        do {
            return try await body(transfer)
        } catch let failure as RPCFailure {
            throw CommandFailure(failure.wire)
        } catch SubmissionFailure.usage(let message) {
            throw CommandFailure(.usage, message)
        } catch let error as ContentError {
            throw CommandFailure(.failure, error.detail)
        }
    }
}
