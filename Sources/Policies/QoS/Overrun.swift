import JobModel

/// A job's remaining run time and its time to the deadline, rounded to one unit so that a message's numbers add up.
struct Overrun {
    private let neededSeconds: Double
    private let secondsLeft: Double

    /// Rounds two times, given in seconds.
    init(neededSeconds: Double, secondsLeft: Double) {
        // Round to the smallest unit that `Duration.text` shows for the longer time.
        let longerTime = max(neededSeconds, secondsLeft)
        let step: Double = longerTime < 10 ? 0.1 : longerTime < 3600 ? 1 : longerTime < 86400 ? 60 : 3600
        self.neededSeconds = (neededSeconds / step).rounded() * step
        self.secondsLeft = (secondsLeft / step).rounded() * step
    }

    /// The delay as a phrase such as ` by about 5.0 s`; empty if the rounded times show no delay.
    func delayText(_ qualifier: String) -> String {
        neededSeconds > secondsLeft ? " by \(qualifier) \(text(neededSeconds - secondsLeft))" : ""
    }

    /// Both times, as a clause.
    var comparisonText: String {
        "the remaining work takes \(text(neededSeconds)), and the deadline is in \(text(secondsLeft))"
    }

    private func text(_ seconds: Double) -> String { Duration.seconds(saturating: seconds).text }
}
