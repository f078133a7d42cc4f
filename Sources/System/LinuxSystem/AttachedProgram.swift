internal import CLinux
internal import Glibc
internal import Synchronization

/// A descriptor whose blocking reads and writes each run on a separate thread.
///
/// The reads and writes ignore task cancellation, and end when the other side closes.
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
        var pollDescriptor = pollfd(fd: descriptor.rawValue, events: Int16(event), revents: 0)
        _ = unsafe poll(&pollDescriptor, 1, -1)
        return Int32(pollDescriptor.revents) & (POLLHUP | POLLERR) == 0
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
    private static let ioctlRequests: (unlock: UInt, openPeer: UInt) = (0x4004_5431, 0x5441)

    /// The child's standard output; on a terminal it includes standard error.
    package let output: BlockingStream
    /// The child's standard error; nil on a terminal.
    package let errors: BlockingStream?
    private let input: Mutex<BlockingStream?>
    private let process: Pidfd
    private let exitTask: Task<ProcessExit?, Never>

    /// Starts the child; `isRaw` passes every key through, for a program that creates its own terminal.
    ///
    /// Without a terminal, the child also gets the descriptors `inherited`, from number 3 on.
    package init(
        _ command: ProgramCommand,
        terminal size: TerminalSize? = nil,
        isRaw: Bool = true,
        inherited: [Int32] = []
    ) throws(SystemError) {
        let pid: Int32
        if let size {
            let (primary, secondary) = try Self.terminal(size, isRaw: isRaw)
            let peer = secondary.descriptor.rawValue
            pid = try ProcessRunner.spawn(command, standardInput: peer, standardOutput: peer, standardError: peer)
            withExtendedLifetime(secondary) {}
            output = primary
            errors = nil
            input = Mutex(primary)
        } else {
            let inputPipe = try Self.pipe()
            let outputPipe = try Self.pipe()
            let errorPipe = try Self.pipe()
            pid = try ProcessRunner.spawn(
                command,
                standardInput: inputPipe.reading.descriptor.rawValue,
                standardOutput: outputPipe.writing.descriptor.rawValue,
                standardError: errorPipe.writing.descriptor.rawValue,
                inherited: inherited
            )
            withExtendedLifetime((inputPipe, outputPipe, errorPipe)) {}
            output = outputPipe.reading
            errors = errorPipe.reading
            input = Mutex(inputPipe.writing)
        }
        process = try Pidfd(of: pid)
        exitTask = Task(name: "program.exit") { await onThread { try? ProcessControl.waitForChild(pid) } }
    }

    /// Writes to the child's standard input; false if the child has closed it.
    package func write(_ bytes: [UInt8]) async -> Bool { await input.withLock { $0 }?.write(bytes) ?? false }

    /// Closes the child's standard input; a terminal does not see end of file.
    package func closeInput() { input.withLock { $0 = nil } }

    /// Resizes the child's terminal.
    package func resize(to size: TerminalSize) {
        guard errors == nil else { return }
        Self.set(size, of: output)
        // Send SIGWINCH explicitly: the kernel sends it only if this is the child's controlling terminal.
        try? process.signal(SIGWINCH)
    }

    /// Sends SIGKILL, unless the child has exited.
    package func kill() { try? process.signal(SIGKILL) }

    /// Waits for the exit status; as in a shell, a signal gives 128 plus its number.
    package func status() async -> Int32 {
        switch await exitTask.value {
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
        let primary = BlockingStream(try OwnedDescriptor(opening: "/dev/ptmx", O_RDWR | O_NOCTTY | O_NONBLOCK))
        var isLocked: Int32 = 0
        var modes: termios = termios()
        _ = try retrying("unlock", "a terminal") {
            unsafe ioctl(primary.descriptor.rawValue, ioctlRequests.unlock, &isLocked)
        }
        let peer = try retrying("open", "a terminal") {
            ioctl(primary.descriptor.rawValue, ioctlRequests.openPeer, O_RDWR | O_NOCTTY | O_CLOEXEC)
        }
        unsafe tcgetattr(peer, &modes)
        if isRaw { unsafe cfmakeraw(&modes) }
        modes.c_oflag |= tcflag_t(OPOST)
        unsafe tcsetattr(peer, TCSANOW, &modes)
        set(size, of: primary)
        return (primary, BlockingStream(OwnedDescriptor(owning: peer)))
    }

    private static func set(_ size: TerminalSize, of terminal: BlockingStream) {
        var window = winsize(ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0)
        _ = unsafe ioctl(terminal.descriptor.rawValue, UInt(TIOCSWINSZ), &window)
    }
}
