internal import Checkpointing
package import JobModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Serves memory pages to a container that was restored before its memory arrived.
///
/// A dedicated thread answers CRIU's page daemon over a private socket pair.
package final class PostCopyServer: Sendable {
    /// The outcome of the transfer.
    package enum End: Sendable {
        /// The container has all of its pages.
        case complete
        /// The container exited first, for an unrelated reason.
        case containerEnded
        /// The pages are unavailable; the container is killed before it can read zeros in their place.
        case failed(any Error)
    }

    /// The total size of the memory to transfer.
    package let byteCount: ByteCount
    private let source: any PageSource
    private let state = Mutex(State())
    private let idleLimit: Duration

    private struct State {
        var bytesServed: UInt64 = 0
        var startedAt = ContinuousClock.now
        var end: (result: End, duration: Duration)?
        var waiters: [CheckedContinuation<(result: End, duration: Duration), Never>] = []
    }

    /// The most pages per reply: 1 MiB, which bounds how long a page fault waits behind another request.
    private static let pagesPerReply = UInt64((1 << 20) / Machine.pageBytes)

    init(_ source: any PageSource, idleLimit: Duration) {
        self.source = source
        self.idleLimit = idleLimit
        byteCount = source.byteCount
    }

    /// The bytes served so far; pages that the job has freed are never requested.
    package var bytesServed: ByteCount { .bytes(Int64(clamping: state.withLock { $0.bytesServed })) }

    /// Whether the transfer has ended.
    package var hasEnded: Bool { state.withLock { $0.end != nil } }

    /// Waits for the transfer to end, and returns its outcome and the time since the restore began.
    package func waitForEnd() async -> (result: End, duration: Duration) {
        await withCheckedContinuation { continuation in
            let known = state.withLock { state in
                if state.end == nil { state.waiters.append(continuation) }
                return state.end
            }
            if let known { continuation.resume(returning: known) }
        }
    }

    /// The error that ended the transfer, if any.
    package var failure: (any Error)? {
        if case .failed(let error)? = state.withLock({ $0.end?.result }) { error } else { nil }
    }

    /// Starts the thread that serves the socket, and closes the socket when the transfer ends.
    ///
    /// `isContainerAlive` decides the outcome if the daemon disconnects without a close message.
    func begin(
        on socket: consuming OwnedDescriptor,
        isContainerAlive: @escaping @Sendable () -> Bool
    ) throws(SystemError) {
        let number = socket.release()
        do {
            try SystemThread.start(name: "godwit-pages") { [self] in
                let result = serve(number)
                source.close()
                finish(result ?? (isContainerAlive() ? .failed(Self.daemonExited) : .containerEnded))
                // After a failure, closing the socket makes CRIU's page daemon exit. The shim traces the daemon, and
                // kills the container before that exit completes, so that it never reads missing pages as zeros.
                close(number)
            }
        } catch {
            source.close()
            close(number)
            throw error
        }
    }

    private static let daemonExited = ContainerError(
        .restoreFailed,
        "The program that fetches a container's memory ended before all of it had arrived.",
        remedy: "The job is restored again; look at the memory and at the kernel's log of this node."
    )

    private func finish(_ result: End) {
        let (end, waiters) = state.withLock { state in
            let end = (result, state.startedAt.duration(to: .now))
            state.end = end
            defer { state.waiters = [] }
            return (end, state.waiters)
        }
        for waiter in waiters { waiter.resume(returning: end) }
    }

    /// Answers requests until the close message; nil if the daemon disconnects without one.
    private func serve(_ socket: Int32) -> End? {
        var output: [UInt8] = []
        do {
            while true {
                guard let bytes = try StreamSocket.read(PageServerMessage.byteCount, from: socket, within: idleLimit)
                else { return nil }
                let message = try PageServerMessage.decode(bytes.span)
                switch message.command {
                case .get:
                    output.removeAll(keepingCapacity: true)
                    output.append(contentsOf: repeatElement(0, count: PageServerMessage.byteCount))
                    let count = try source.read(
                        process: message.owner,
                        address: message.address,
                        pageCount: min(message.pageCount, Self.pagesPerReply),
                        into: &output
                    )
                    let length = count * Machine.pageBytes
                    guard count > 0, UInt64(count) <= message.pageCount,
                        output.count == PageServerMessage.byteCount + length
                    else {
                        throw CRIUImageError(
                            location: "pages at \(message.address)",
                            problem: "received \(count) pages instead of \(message.pageCount)"
                        )
                    }
                    output.replaceSubrange(
                        ..<PageServerMessage.byteCount,
                        with: message.reply(pageCount: count).encoded()
                    )
                    guard try StreamSocket.write(output, to: socket, within: idleLimit) else { return nil }
                    state.withLock { $0.bytesServed += UInt64(length) }
                    // Prefetch while CRIU installs these pages, because it requests the next ones only afterwards.
                    source.prefetch(process: message.owner, address: message.address + UInt64(length))
                case .close, .forceClose:
                    _ = try StreamSocket.write([0, 0, 0, 0], to: socket, within: idleLimit)
                    return .complete
                case .add, .hole, .open, .openAnswered, .parent, .addWithFlags:
                    throw CRIUImageError(
                        location: "message of CRIU's page daemon",
                        problem: "unexpected command \(message.command)"
                    )
                }
            }
        } catch {
            return .failed(error)
        }
    }
}
