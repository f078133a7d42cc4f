extension BidirectionalCollection {
    /// The last `count` lines, where a line that is split into several elements counts once.
    package func suffix(wholeLines count: Int, isPartial: (Element) -> Bool) -> SubSequence {
        var start = endIndex
        // Text after the last newline counts as a line.
        var remainingLines = last.map(isPartial) ?? false ? count - 1 : count
        while start > startIndex {
            let before = index(before: start)
            if !isPartial(self[before]) {
                guard remainingLines > 0 else { break }
                remainingLines -= 1
            }
            start = before
        }
        return count > 0 ? self[start...] : self[endIndex...]
    }
}
