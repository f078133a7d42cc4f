/// Until when the node may run a container, by what the agent wrote last; moments are nanoseconds of CLOCK_BOOTTIME.
struct Lease {
    /// The longest that a change of the file stays unseen.
    static let interval: Int64 = 5_000_000_000

    /// The boot in which the container began.
    let boot: String
    private var end = Int64.max
    /// When to ask next, at first at once: the file is to be read again then, or the lease ends.
    private(set) var nextLook: Int64 = 0

    init(boot: String) { self.boot = boot }

    /// Whether the lease has ended; `file` reads the file, only when it is time to, and returns nil where that cannot
    /// be done.
    mutating func isOver(at now: Int64, file: () -> [UInt8]?) -> Bool {
        if now < nextLook { return false }
        if let text = file() { take(text) }
        nextLook = min(end, now + Self.interval)
        return now >= end
    }

    /// What is not understood changes nothing.
    private mutating func take(_ text: [UInt8]) {
        let words = text.split { $0 <= 32 }
        if words.count == 1, "none" ~= words[0] { end = .max }
        guard words.count == 4, "boot" ~= words[0], "until" ~= words[2],
            let moment = Int64(String(decoding: words[3], as: UTF8.self))
        else { return }
        // This container began in this boot, so what is left of another was not meant for it.
        end = boot ~= words[1] ? moment : 0
    }
}
