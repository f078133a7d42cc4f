extension BidirectionalCollection {
    /// The last lines; one that came in parts counts once, and comes whole.
    package func suffix(wholeLines count: Int, isPartial: (Element) -> Bool) -> SubSequence {
        var start = endIndex
        // What is written after the last line's end is a line, too.
        var left = last.map(isPartial) ?? false ? count - 1 : count
        while start > startIndex {
            let before = index(before: start)
            if !isPartial(self[before]) {
                guard left > 0 else { break }
                left -= 1
            }
            start = before
        }
        return count > 0 ? self[start...] : self[endIndex...]
    }
}
