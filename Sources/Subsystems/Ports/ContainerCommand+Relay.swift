import Containers
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport

extension TerminalSize {
    /// Reads the terminal size of a request; nil if it has none.
    init?(_ request: WirePortConnectRequest) {
        guard request.rows > 0 else { return nil }
        self.init(rows: UInt16(clamping: request.rows), columns: UInt16(clamping: request.columns))
    }
}

extension ContainerCommand {
    /// Relays the command's input and output, and then its exit code; the command is killed if the caller goes away.
    func relayStreams(
        _ incoming: AsyncThrowingMapSequence<RPCIncoming, WirePortConnectRequest>,
        _ replies: Replies<WirePortConnectReply>
    ) async throws {
        defer { terminate() }
        try await withThrowingTaskGroup(of: Bool.self) { tasks in
            tasks.addTask(name: "command.input") {
                for try await piece in incoming {
                    if let size = TerminalSize(piece) { program.resize(to: size) }
                    if !piece.data.isEmpty { _ = await program.write(Array(piece.data)) }
                }
                program.closeInput()
                return false
            }
            tasks.addTask(name: "command.rest") {
                try await killLeftoverProcesses()
                return false
            }
            tasks.addTask(name: "command.output") {
                // The reads block until the command exits, so cancellation must kill it.
                try await withTaskCancellationHandler {
                    try await replies.send(WirePortConnectReply())
                    async let errors: Void = relay(program.errors, to: replies, as: \.errorData)
                    try await relay(program.output, to: replies, as: \.data)
                    try await errors
                    let status = await status()
                    var reply = WirePortConnectReply()
                    reply.exitCode = status
                    reply.isLast = true
                    try await replies.send(reply)
                    return true
                } onCancel: {
                    terminate()
                }
            }
            defer { tasks.cancelAll() }
            while try await tasks.next() == false {}
        }
    }

    private func relay(
        _ stream: BlockingStream?,
        to replies: Replies<WirePortConnectReply>,
        as field: any WritableKeyPath<WirePortConnectReply, Data> & Sendable
    ) async throws {
        do {
            while let bytes = await stream?.read() {
                try await replies.send(.with { $0[keyPath: field] = Data(bytes) })
            }
        } catch {
            terminate()
            throw error
        }
    }
}
