/// Keeps the first `limit` elements in sort order (the top k) of an unsorted stream.
struct TopK<Element> {
    let limit: Int
    let precedes: (Element, Element) -> Bool
    private var candidates: [Element] = []
    /// Elements that sort after this one cannot be in the result.
    private var bound: Element?

    init(_ limit: Int, by precedes: @escaping (Element, Element) -> Bool) {
        self.limit = limit
        self.precedes = precedes
    }

    /// The kept elements, sorted.
    var elements: [Element] { Array(candidates.sorted(by: precedes).prefix(limit)) }

    mutating func add(_ element: Element) {
        if let bound, !precedes(element, bound) { return }
        candidates.append(element)
        guard candidates.count >= 2 * limit else { return }
        candidates = elements
        bound = candidates.last
    }
}
