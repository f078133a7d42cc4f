import JobModel

/// A job's remaining run time and its time to the deadline, rounded to one unit so that a message's numbers add up.
struct Overrun {
    private let needed: Double
    private let left: Double

    /// Rounds two times, given in seconds.
    init(needed: Double, left: Double) {
        // Round to the smallest unit that `Duration.text` shows for the longer time.
        let longerTime = max(needed, left)
        let step: Double = longerTime < 10 ? 0.1 : longerTime < 3600 ? 1 : longerTime < 86400 ? 60 : 3600
        self.needed = (needed / step).rounded() * step
        self.left = (left / step).rounded() * step
    }

    /// The delay as a phrase such as ` by about 5.0 s`; empty if the rounded times show no delay.
    func amount(_ qualifier: String) -> String { needed > left ? " by \(qualifier) \(text(needed - left))" : "" }

    /// Both times, as a clause.
    var comparison: String { "the remaining work takes \(text(needed)), and the deadline is in \(text(left))" }

    private func text(_ seconds: Double) -> String { Duration.seconds(saturating: seconds).text }
}
