/// Follows the outermost of the progress bars that Python's tqdm draws.
///
/// tqdm moves the cursor up after it has drawn an inner bar. When it closes an inner bar, however, it draws that bar
/// once more on the outer bar's line. This type tracks the inner bars so as not to mistake that line for the outer bar.
struct TqdmBars: Sendable {
    /// A line such as `epoch:  30%|###       | 3/10 [00:03<00:07,  1.00it/s]`.
    private struct Bar {
        let fraction: Double
        /// The total as it was printed, which tells bars apart.
        let total: [UInt8]

        init?(_ line: [UInt8]) {
            let words = line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "|") }
            let countIndex = words.indices.dropLast().last {
                words[$0 + 1].first == UInt8(ascii: "[") && words[$0 + 1].contains(UInt8(ascii: "<"))
            }
            guard let countIndex, let percent = words[..<countIndex].last(where: { $0.last == UInt8(ascii: "%") }),
                case let counts = words[countIndex].split(separator: UInt8(ascii: "/")), counts.count == 2,
                let rounded = ProgressFormat.fraction([percent.dropLast()], total: 100)
            else { return nil }
            // Prefer the counts to the rounded percentage, unless they have unit suffixes as in 1.2M/3.0G.
            fraction = ProgressFormat.fraction(counts, total: 1) ?? rounded
            total = Array(counts[1])
        }
    }

    private static let depthLimit = 32

    private var outerTotal: [UInt8]?
    /// The totals of the open inner bars, by their distance from the outer bar.
    private var innerTotals: [Int: [UInt8]] = [:]

    /// Takes the next line; returns the fraction of the outer bar if the line shows it.
    mutating func scan(_ line: TerminalLine) -> Double? {
        let bar = Bar(line.text)
        guard line.cursorUpCount == 0 else {
            innerTotals[min(line.cursorUpCount, Self.depthLimit)] = bar?.total
            return nil
        }
        guard let bar else { return nil }
        if bar.total != outerTotal || bar.fraction == 1,
            let closed = innerTotals.filter({ $0.value == bar.total }).keys.max()
        {
            innerTotals[closed] = nil
            return nil
        }
        outerTotal = bar.total
        return bar.fraction
    }
}
