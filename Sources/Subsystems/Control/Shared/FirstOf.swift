/// Keeps the first `limit` elements in sort order (the top k) of an unsorted stream.
struct FirstOf<Element> {
    let limit: Int
    let precedes: (Element, Element) -> Bool
    private var kept: [Element] = []
    /// Elements that sort after this one cannot be in the result.
    private var bound: Element?

    init(_ limit: Int, by precedes: @escaping (Element, Element) -> Bool) {
        self.limit = limit
        self.precedes = precedes
    }

    /// The kept elements, sorted.
    var elements: [Element] { Array(kept.sorted(by: precedes).prefix(limit)) }

    mutating func add(_ element: Element) {
        if let bound, !precedes(element, bound) { return }
        kept.append(element)
        guard kept.count >= 2 * limit else { return }
        kept = elements
        bound = kept.last
    }
}
