internal import Glibc
import LinuxSystem
import Synchronization

/// Reads the proxy's log from a named pipe, on a thread of its own.
///
/// The proxy keeps the pipe open and drops lines when it is full, so it never waits for an agent that is down.
final class ProxyLog: Sendable {
    private let pipe: OwnedDescriptor
    private let stopEvent: OwnedDescriptor
    private let accessLog: AccessLog?
    private let latencies = Mutex<[String: [Int: Int]]>([:])

    /// Creates the pipe if it is missing, and starts reading it.
    ///
    /// `notify` is called after each batch of lines; its argument says whether a request is waiting for a server.
    init(path: String, accessLog: AccessLog?, notify: @escaping @Sendable (Bool) -> Void) throws(SystemError) {
        self.accessLog = accessLog
        guard unsafe mkfifo(path, 0o600) == 0 || errno == EEXIST else { throw .last("create the pipe", path) }
        pipe = try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK)
        stopEvent = try OwnedDescriptor.event()
        // The latencies of the lines that were written while no agent ran are out of date.
        if let bytes = try? pipe.read(upTo: 1 << 16) { accessLog?.append(proxyOutput: bytes) }
        try SystemThread.start(name: "godwit-proxy") { self.read(notify) }
    }

    /// Returns each service's latency histogram since the last call.
    func takeLatencies() -> [String: [Int: Int]] { latencies.withLock { exchange(&$0, with: [:]) } }

    /// Ends the thread.
    func close() { try? stopEvent.write([1, 0, 0, 0, 0, 0, 0, 0]) }

    private func read(_ notify: (Bool) -> Void) {
        while true {
            var pollDescriptors = [pipe.rawValue, stopEvent.rawValue].map {
                pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
            }
            guard unsafe poll(&pollDescriptors, 2, -1) > 0 else { continue }
            guard pollDescriptors[1].revents == 0 else { return }
            // Lines are written atomically and this read drains the whole pipe, so no line is split.
            guard let bytes = try? pipe.read(upTo: 1 << 16) else { continue }
            let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").compactMap(ProxyLogLine.init)
            latencies.withLock {
                for case .ended(let serviceID, let milliseconds?) in lines {
                    $0[serviceID, default: [:]][milliseconds, default: 0] += 1
                }
            }
            if !lines.isEmpty { notify(lines.contains(.waiting)) }
            accessLog?.append(proxyOutput: bytes)
            // Pause so that lines are read in batches under load.
            usleep(5000)
        }
    }
}
