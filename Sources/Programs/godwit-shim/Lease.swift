/// The expiry of the node's lease, which is the node's time-limited permission to run containers.
///
/// The expiry is read from a file that the agent writes. Times are nanoseconds of CLOCK_BOOTTIME.
struct Lease {
    /// The longest interval between reads of the file.
    static let interval: Int64 = 5_000_000_000

    /// The kernel's boot ID at the container's start.
    let boot: String
    private var expiry = Int64.max
    /// When to check next: at the next read of the file or at the expiry, whichever comes first.
    private(set) var nextCheck: Int64 = 0

    init(boot: String) { self.boot = boot }

    /// Whether the lease has expired; `file` is called only when a read is due, and returns nil on failure.
    mutating func isExpired(at now: Int64, file: () -> [UInt8]?) -> Bool {
        if now < nextCheck { return false }
        if let text = file() { parse(text) }
        nextCheck = min(expiry, now + Self.interval)
        return now >= expiry
    }

    /// Parses the file's content, and ignores it if it is malformed.
    private mutating func parse(_ text: [UInt8]) {
        let words = text.split { $0 <= 32 }
        if words.count == 1, "none" ~= words[0] { expiry = .max }
        guard words.count == 4, "boot" ~= words[0], "until" ~= words[2],
            let moment = Int64(String(decoding: words[3], as: UTF8.self))
        else { return }
        // A lease from another boot counts as expired.
        expiry = boot ~= words[1] ? moment : 0
    }
}
