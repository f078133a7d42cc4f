internal import CLinux
internal import Glibc
internal import Synchronization

/// A descriptor whose reads and writes may wait for long, each on a thread of its own.
///
/// Cancelling a task does not end them; the end of the other side does.
package final class BlockingStream: Sendable {
    fileprivate let descriptor: OwnedDescriptor

    /// Takes the descriptor over.
    package init(_ descriptor: consuming OwnedDescriptor) { self.descriptor = descriptor }

    /// What has come, at most 64 KiB; nil at the end, of which a terminal tells with an error.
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

    /// Writes all; false when nobody reads any more.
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

    /// False when the other side has hung up.
    @discardableResult
    private func wait(for event: Int32) -> Bool {
        var query = pollfd(fd: descriptor.rawValue, events: Int16(event), revents: 0)
        _ = unsafe poll(&query, 1, -1)
        return Int32(query.revents) & (POLLHUP | POLLERR) == 0
    }
}

/// The window of a terminal, in characters.
package struct TerminalSize: Sendable, Equatable {
    /// Its height.
    package var rows: UInt16
    /// Its width.
    package var columns: UInt16

    /// Takes the values as they are.
    package init(rows: UInt16, columns: UInt16) {
        self.rows = rows
        self.columns = columns
    }
}

/// A child whose input and output this process has, through pipes or a terminal.
package final class AttachedProgram: Sendable {
    /// TIOCSPTLCK and TIOCGPTPEER of ioctl_tty(2), which Swift does not import.
    private static let requests: (unlock: UInt, openPeer: UInt) = (0x4004_5431, 0x5441)

    /// Its standard output; on a terminal all that it writes.
    package let output: BlockingStream
    /// Its standard error; nil on a terminal.
    package let errors: BlockingStream?
    private let input: Mutex<BlockingStream?>
    private let process: Pidfd
    private let ending: Task<ProcessExit?, Never>

    /// Starts it; a raw terminal passes every key on as it is, for a program that makes a terminal of its own.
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
            (output, errors) = (second.reading, third.reading)
            input = Mutex(first.writing)
        }
        process = try Pidfd(of: pid)
        ending = Task(name: "program.exit") { await onThread { try? ProcessControl.waitForChild(pid) } }
    }

    /// Writes to its standard input; false when it does not read any more.
    package func write(_ bytes: [UInt8]) async -> Bool { await input.withLock { $0 }?.write(bytes) ?? false }

    /// Lets it see the end of its input; a terminal has none.
    package func closeInput() { input.withLock { $0 = nil } }

    /// Tells it of another window.
    package func resize(to size: TerminalSize) {
        guard errors == nil else { return }
        Self.set(size, of: output)
        // The kernel tells only those whose controlling terminal it is.
        try? process.signal(SIGWINCH)
    }

    /// Ends it at once, unless it has ended.
    package func kill() { try? process.signal(SIGKILL) }

    /// Waits for its end; as a shell counts, 128 and the number for a signal.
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
        // A write that blocks would not end when the other side is closed.
        let own = BlockingStream(try OwnedDescriptor(opening: "/dev/ptmx", O_RDWR | O_NOCTTY | O_NONBLOCK))
        var (isLocked, modes): (Int32, termios) = (0, termios())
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
