/// Converts between signal names in job files or images and Linux's signal numbers for x86-64 and arm64.
package enum SignalName {
    /// SIGKILL.
    package static let kill: Int32 = 9
    /// SIGTERM.
    package static let terminate: Int32 = 15
    /// SIGRTMIN to SIGRTMAX, as glibc defines them.
    package static let realTime: ClosedRange<Int32> = 34...64

    private static let numbers: [String: Int32] = [
        "HUP": 1, "INT": 2, "QUIT": 3, "ABRT": 6, "KILL": 9, "USR1": 10, "USR2": 12, "PIPE": 13, "ALRM": 14, "TERM": 15,
        "CONT": 18, "STOP": 19, "TSTP": 20, "URG": 23, "XCPU": 24, "WINCH": 28, "PWR": 30,
    ]

    /// The number of a signal that is written as `SIGTERM`, `TERM`, `15` or `SIGRTMIN+3`; nil for other text.
    package static func number(_ text: String) -> Int32? {
        var name = text.uppercased()
        if name.hasPrefix("SIG") { name.removeFirst(3) }
        if let number = Int32(name), (1...realTime.upperBound).contains(number) { return number }
        if name.hasPrefix("RTMIN+"), let offset = Int32(name.dropFirst(6)), (0..<realTime.count).contains(Int(offset)) {
            return realTime.lowerBound + offset
        }
        return numbers[name]
    }

    /// A signal's name, such as `USR1`, or its number if it has no name here.
    package static func text(_ number: Int32) -> String { numbers.first { $0.value == number }?.key ?? "\(number)" }
}
