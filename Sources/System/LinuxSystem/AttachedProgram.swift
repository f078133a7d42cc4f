internal import CLinux
internal import Glibc
internal import Synchronization

/// A descriptor whose blocking reads and writes each run on a separate thread.
///
/// They ignore task cancellation, and end when the other side closes.
package final class BlockingStream: Sendable {
    fileprivate let descriptor: OwnedDescriptor

    package init(_ descriptor: consuming OwnedDescriptor) { self.descriptor = descriptor }

    /// Reads up to 64 KiB; nil at end of file, which a terminal reports as an error.
    package func read() async -> [UInt8]? {
        await onThread {
            while true {
                do throws(SystemError) {
                    let bytes = try self.descriptor.read(upTo: 64 << 10)
                    return bytes.isEmpty ? nil : bytes
                } catch {
                    guard error.code == EAGAIN else { return nil }
                    self.wait(for: POLLIN)
                }
            }
        }
    }

    /// Writes all bytes; false if the reader has closed.
    package func write(_ bytes: [UInt8]) async -> Bool {
        await onThread {
            var rest = bytes[...]
            while !rest.isEmpty {
                let count = unsafe rest.withUnsafeBytes {
                    unsafe Glibc.write(self.descriptor.rawValue, $0.baseAddress, $0.count)
                }
                guard count >= 0 || errno == EINTR || errno == EAGAIN && self.wait(for: POLLOUT) else { return false }
                rest = rest.dropFirst(max(0, count))
            }
            return true
        }
    }

    /// Waits for a poll(2) event; returns false if the other side has hung up.
    @discardableResult
    private func wait(for event: Int32) -> Bool {
        var query = pollfd(fd: descriptor.rawValue, events: Int16(event), revents: 0)
        _ = unsafe poll(&query, 1, -1)
        return Int32(query.revents) & (POLLHUP | POLLERR) == 0
    }
}

/// The window of a terminal, in characters.
package struct TerminalSize: Sendable, Equatable {
    /// The height in lines.
    package var rows: UInt16
    /// The width in characters.
    package var columns: UInt16

    package init(rows: UInt16, columns: UInt16) {
        self.rows = rows
        self.columns = columns
    }
}

/// A child process whose input and output are connected to this process through pipes or a pseudoterminal.
package final class AttachedProgram: Sendable {
    /// TIOCSPTLCK and TIOCGPTPEER of ioctl_tty(2), which Swift does not import.
    private static let requests: (unlock: UInt, openPeer: UInt) = (0x4004_5431, 0x5441)

    /// The child's standard output; on a terminal it includes standard error.
    package let output: BlockingStream
    /// The child's standard error; nil on a terminal.
    package let errors: BlockingStream?
    private let input: Mutex<BlockingStream?>
    private let process: Pidfd
    private let ending: Task<ProcessExit?, Never>

    /// Starts the child; `isRaw` passes every key through, for a program that creates its own terminal.
    package init(_ command: ProgramCommand, terminal size: TerminalSize? = nil, isRaw: Bool = true) throws(SystemError)
    {
        let pid: Int32
        if let size {
            let (own, other) = try Self.terminal(size, isRaw: isRaw)
            let peer = other.descriptor.rawValue
            pid = try ProcessRunner.spawn(command, standardInput: peer, standardOutput: peer, standardError: peer)
            withExtendedLifetime(other) {}
            output = own
            errors = nil
            input = Mutex(own)
        } else {
            let first = try Self.pipe()
            let second = try Self.pipe()
            let third = try Self.pipe()
            pid = try ProcessRunner.spawn(
                command,
                standardInput: first.reading.descriptor.rawValue,
                standardOutput: second.writing.descriptor.rawValue,
                standardError: third.writing.descriptor.rawValue
            )
            withExtendedLifetime((first, second, third)) {}
            output = second.reading
            errors = third.reading
            input = Mutex(first.writing)
        }
        process = try Pidfd(of: pid)
        ending = Task(name: "program.exit") { await onThread { try? ProcessControl.waitForChild(pid) } }
    }

    /// Writes to the child's standard input; false if the child has closed it.
    package func write(_ bytes: [UInt8]) async -> Bool { await input.withLock { $0 }?.write(bytes) ?? false }

    /// Closes the child's standard input; a terminal does not see end of file.
    package func closeInput() { input.withLock { $0 = nil } }

    /// Resizes the child's terminal.
    package func resize(to size: TerminalSize) {
        guard errors == nil else { return }
        Self.set(size, of: output)
        // The kernel signals only processes for which this is the controlling terminal.
        try? process.signal(SIGWINCH)
    }

    /// Sends SIGKILL, unless the child has exited.
    package func kill() { try? process.signal(SIGKILL) }

    /// Waits for the exit status; as in a shell, a signal gives 128 plus its number.
    package func status() async -> Int32 {
        switch await ending.value {
        case .exited(let code): code
        case .signalled(let number, _): 128 + number
        case nil: 255
        }
    }

    private static func pipe() throws(SystemError) -> (reading: BlockingStream, writing: BlockingStream) {
        try OwnedDescriptor.pipe().take { (BlockingStream($0), BlockingStream($1)) }
    }

    private static func terminal(
        _ size: TerminalSize,
        isRaw: Bool
    ) throws(SystemError) -> (BlockingStream, BlockingStream) {
        // Use O_NONBLOCK, because a blocked write would not return when the other side closes.
        let own = BlockingStream(try OwnedDescriptor(opening: "/dev/ptmx", O_RDWR | O_NOCTTY | O_NONBLOCK))
        var isLocked: Int32 = 0
        var modes: termios = termios()
        _ = try retrying("unlock", "a terminal") { unsafe ioctl(own.descriptor.rawValue, requests.unlock, &isLocked) }
        let peer = try retrying("open", "a terminal") {
            ioctl(own.descriptor.rawValue, requests.openPeer, O_RDWR | O_NOCTTY | O_CLOEXEC)
        }
        unsafe tcgetattr(peer, &modes)
        if isRaw { unsafe cfmakeraw(&modes) }
        modes.c_oflag |= tcflag_t(OPOST)
        unsafe tcsetattr(peer, TCSANOW, &modes)
        set(size, of: own)
        return (own, BlockingStream(OwnedDescriptor(owning: peer)))
    }

    private static func set(_ size: TerminalSize, of terminal: BlockingStream) {
        var window = winsize(ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0)
        _ = unsafe ioctl(terminal.descriptor.rawValue, UInt(TIOCSWINSZ), &window)
    }
}
