internal import JobModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Buffers a frozen container's incoming frames, and replays them afterwards.
///
/// The bridge sends each frame either to the container's veth or to a TAP device, so switching between them neither
/// loses nor duplicates a frame. The TAP device also splits offloaded segments into wire-sized frames. It disappears if
/// the agent is killed, and the bridge then finds the container's veth again.
final class IncomingFrameBuffer: Sendable {
    /// The TAP device, until the reader thread takes ownership.
    private let device: Mutex<TapDevice?>
    private let frameSocket: FrameSocket
    private let stopEvent: OwnedDescriptor
    private let hardwareAddress: [UInt8]
    private let ring: Mutex<FrameRing>
    private let reader = Mutex(Reader())

    private struct Reader {
        var hasEnded = false
        var waiting: [CheckedContinuation<Void, Never>] = []
    }

    /// Creates the TAP device, which receives nothing yet; call this in the bridge's network namespace.
    init(_ link: ContainerLink, hardwareAddress: [UInt8], limit: ByteCount) throws(SystemError) {
        device = Mutex(try TapDevice(link.tapInterface))
        frameSocket = try FrameSocket(link.hostInterface)
        stopEvent = try OwnedDescriptor.event()
        self.hardwareAddress = hardwareAddress
        ring = Mutex(FrameRing(limit: Int(limit.rawValue)))
    }

    /// Starts the thread that reads frames into the buffer.
    func begin() throws(SystemError) {
        try SystemThread.start(name: "godwit-hold") { [self] in
            // The device is closed before the waiters resume, because they may recreate it immediately.
            if let tap = device.withLock({ $0.take() }) { readFrames(tap) }
            let waiting = reader.withLock { reader in
                reader.hasEnded = true
                defer { reader.waiting = [] }
                return reader.waiting
            }
            for continuation in waiting { continuation.resume() }
        }
    }

    private func readFrames(_ tap: consuming TapDevice) {
        var buffer = [UInt8](repeating: 0, count: TapDevice.frameLimit)
        while true {
            var pollDescriptors = [
                pollfd(fd: tap.rawValue, events: Int16(POLLIN), revents: 0),
                pollfd(fd: stopEvent.rawValue, events: Int16(POLLIN), revents: 0),
            ]
            let ready = unsafe poll(&pollDescriptors, 2, -1)
            if ready < 0, errno != EINTR { return }
            // Drain the device once more after the stop request.
            let isStopping = pollDescriptors[1].revents != 0
            do throws(SystemError) {
                while let frame = try tap.read(&buffer) {
                    // Skip broadcasts, which the container receives directly.
                    guard frame.count >= BufferedFrames.lengths.lowerBound, frame.starts(with: hardwareAddress) else {
                        continue
                    }
                    ring.withLock { $0.append(frame) }
                }
            } catch { return }
            if isStopping { return }
        }
    }

    /// Removes and returns the buffered frames.
    func take() -> BufferedFrames { ring.withLock { $0.take() } }

    /// Sends frames to the container; a failed send counts as ordinary packet loss.
    func inject(_ held: BufferedFrames) {
        for frame in held.frames { try? frameSocket.send(frame) }
    }

    /// Sends buffered frames to the container until the buffer is empty; buffering continues.
    func replay() -> BufferedFrameStatistics {
        var count = BufferedFrameStatistics()
        while true {
            let held = take()
            count.add(held)
            if held.frames.isEmpty { return count }
            inject(held)
        }
    }

    /// Stops the reader and returns the remaining frames; call this after redirecting the bridge.
    func end() async -> BufferedFrames {
        bestEffort("stop a frame reader") { try stopEvent.write([1, 0, 0, 0, 0, 0, 0, 0]) }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let hasEnded = reader.withLock { reader in
                if !reader.hasEnded { reader.waiting.append(continuation) }
                return reader.hasEnded
            }
            if hasEnded { continuation.resume() }
        }
        return take()
    }
}

/// Statistics of the frames that were buffered during one freeze.
package struct BufferedFrameStatistics: Sendable, Equatable {
    /// The number of frames that were replayed or handed to another node.
    package var frames = 0
    /// The total size of those frames.
    package var bytes = 0
    /// The number of frames that overflowed the buffer.
    package var dropped = 0

    package init() {}

    mutating func add(_ held: BufferedFrames) {
        frames += held.frames.count
        bytes += held.frames.reduce(0) { $0 + $1.count }
        dropped += held.droppedCount
    }
}
