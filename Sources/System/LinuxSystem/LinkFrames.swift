internal import CLinux
internal import Glibc

/// A TAP device whose frames this process reads; the kernel deletes it when the descriptor is closed.
package struct TapDevice: ~Copyable, Sendable {
    /// The largest frame, including its header; offloaded segments are split before they arrive.
    package static let frameLimit = 65_552

    private let device: OwnedDescriptor

    /// Makes the device in the network namespace of the calling thread.
    package init(_ name: String) throws(SystemError) {
        device = OwnedDescriptor(
            owning: try retrying("make the TAP device", name) { unsafe godwit_tap(name) }
        )
    }

    /// The descriptor, for poll(2).
    package var rawValue: Int32 { device.rawValue }

    /// The next frame that has arrived; nil when there is none.
    package borrowing func read(_ buffer: inout [UInt8]) throws(SystemError) -> [UInt8]? {
        let rawDescriptor = device.rawValue
        let count = unsafe buffer.withUnsafeMutableBytes { bytes in
            while true {
                let count = unsafe Glibc.read(rawDescriptor, bytes.baseAddress, bytes.count)
                if count >= 0 || errno != EINTR { return count }
            }
        }
        if count >= 0 { return Array(buffer[..<count]) }
        if errno == EAGAIN { return nil }
        throw SystemError.last("read from a TAP device", "")
    }
}

/// A packet socket that sends raw Ethernet frames through one interface.
package struct FrameSocket: ~Copyable, Sendable {
    private let socket: OwnedDescriptor
    private let interface: String

    /// Binds to an interface of the calling thread's network namespace; receives nothing.
    package init(_ interface: String) throws(SystemError) {
        socket = OwnedDescriptor(
            owning: try retrying("send frames through", interface) { unsafe godwit_frame_socket(interface) }
        )
        self.interface = interface
    }

    /// Sends one frame, including its header; blocks while the interface's queue is full.
    package borrowing func send(_ frame: [UInt8]) throws(SystemError) {
        let rawDescriptor = socket.rawValue
        _ = try retrying("send a frame through", interface) {
            unsafe frame.withUnsafeBytes { unsafe Glibc.send(rawDescriptor, $0.baseAddress, $0.count, 0) }
        }
    }

    /// Closes the socket on another thread, because closing takes 10 to 20 ms (an RCU grace period).
    package consuming func closeInBackground() {
        let rawDescriptor = socket.release()
        do { try SystemThread.start(name: "godwit-close") { _ = Glibc.close(rawDescriptor) } } catch {
            _ = Glibc.close(rawDescriptor)
        }
    }
}
