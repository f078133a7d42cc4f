extension RandomAccessCollection {
    /// Binary search for the first element that satisfies `belongs`; `endIndex` if none does.
    ///
    /// The collection must be partitioned: all elements for which `belongs` is false come first. Otherwise the result
    /// is an arbitrary index.
    @inlinable
    package func firstSortedIndex(where belongs: (Element) -> Bool) -> Index {
        var low = startIndex
        var count = count
        while count > 0 {
            let middle = index(low, offsetBy: count / 2)
            if belongs(self[middle]) {
                count /= 2
            } else {
                low = index(after: middle)
                count -= count / 2 + 1
            }
        }
        return low
    }
}
