internal import CLinux
internal import CPOSIX

/// Why this thread's last call to the C library failed.
var errno: Int32 { godwit_errno() }

/// Reads up to `limit` bytes of a file; nil when it cannot be opened.
func readFile(_ path: String, limit: Int) -> [UInt8]? {
    let file = unsafe godwit_open(path, O_RDONLY | O_CLOEXEC, 0)
    guard file >= 0 else { return nil }
    defer { close(file) }
    var result: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 4096)
    while result.count < limit {
        let count = unsafe buffer.withUnsafeMutableBytes { unsafe read(file, $0.baseAddress, $0.count) }
        if count < 0 && errno == EINTR { continue }
        if count <= 0 { break }
        result += buffer[..<count]
    }
    return result
}

/// Reads up to 64 KiB from a pipe; empty at end of file, and nil if the read should be retried.
///
/// The buffer is not zeroed, so its pages stay unallocated for a container that prints little.
func readPipe(_ descriptor: Int32) -> [UInt8]? {
    let limit = 64 << 10
    var shouldRetry = false
    let bytes = unsafe [UInt8](unsafeUninitializedCapacity: limit) { buffer, count in
        let result = unsafe read(descriptor, buffer.baseAddress, limit)
        shouldRetry = result < 0 && (errno == EAGAIN || errno == EINTR)
        count = max(0, result)
    }
    return shouldRetry ? nil : bytes
}

/// Writes all bytes; false when some could not be written.
@discardableResult
func writeAll(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
    var done = 0
    while done < bytes.count {
        let count = unsafe bytes.withUnsafeBytes { buffer in
            unsafe write(descriptor, buffer.baseAddress.map { unsafe $0 + done }, buffer.count - done)
        }
        if count < 0 && errno == EINTR { continue }
        if count <= 0 { return false }
        done += count
    }
    return true
}

/// Overwrites `temporary` with `bytes`, and renames it to `path`.
@discardableResult
func replaceFile(_ path: String, from temporary: String, with bytes: [UInt8], durably: Bool) -> Bool {
    let file = unsafe godwit_open(temporary, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
    guard file >= 0 else { return false }
    let isWritten =
        writeAll(bytes, to: file) && ftruncate(file, off_t(bytes.count)) == 0 && (!durably || fsync(file) == 0)
    close(file)
    guard isWritten, unsafe rename(temporary, path) == 0 else { return false }
    if durably {
        let folder = unsafe godwit_open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0)
        fsync(folder)
        close(folder)
    }
    return true
}

/// The fields of a /proc `stat` file, starting at field 3, the state (proc(5)); nil if the process is gone.
func statusFields(_ path: String) -> [ArraySlice<UInt8>]? {
    // The command name in field 2 may contain spaces and parentheses, so count fields from the last `)`.
    guard let text = readFile(path, limit: 4096), let bracket = text.lastIndex(of: UInt8(ascii: ")")) else {
        return nil
    }
    return text[text.index(after: bracket)...].split(separator: UInt8(ascii: " "))
}

/// A process's start time in clock ticks since boot (field 22 of its `stat` file); 0 if the process is gone.
func startTime(of process: pid_t) -> UInt64 {
    let fields = statusFields("/proc/\(process)/stat") ?? []
    return fields.count > 19 ? UInt64(String(decoding: fields[19], as: UTF8.self)) ?? 0 : 0
}

func wallClockNanoseconds() -> Int64 { nanoseconds(CLOCK_REALTIME) }
func monotonicMilliseconds() -> Int64 { nanoseconds(CLOCK_MONOTONIC) / 1_000_000 }
func bootNanoseconds() -> Int64 { nanoseconds(CLOCK_BOOTTIME) }

/// The kernel's random identity of this boot; `-` where /proc does not show it.
func bootID() -> String {
    let name = (readFile("/proc/sys/kernel/random/boot_id", limit: 64) ?? []).filter { $0 > 32 }
    return name.isEmpty ? "-" : String(decoding: name, as: UTF8.self)
}

func nanoseconds(_ clock: clockid_t) -> Int64 {
    var moment = timespec()
    _ = unsafe clock_gettime(clock, &moment)
    return Int64(moment.tv_sec) * 1_000_000_000 + Int64(moment.tv_nsec)
}

/// Reports a startup error to the agent (descriptor 3) and on stderr, and exits.
func fail(_ reason: String) -> Never {
    writeAll(Array("failed -1 \(reason)\n".utf8), to: 3)
    writeAll(Array("godwit-shim: \(reason)\n".utf8), to: 2)
    exit(1)
}
