/// Keeps the first `limit` of many elements that arrive in any order.
struct FirstOf<Element> {
    let limit: Int
    let precedes: (Element, Element) -> Bool
    private var kept: [Element] = []
    /// No element after this one can be among the first.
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
