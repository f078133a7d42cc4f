extension Array where Element: Sendable {
    /// Maps the elements with at most `limit` concurrent calls of `body`, and returns the results in order.
    @discardableResult
    package func concurrentMap<Output: Sendable>(
        limit: Int = 32,
        _ body: @escaping @Sendable (Element) async throws -> Output
    ) async throws -> [Output] {
        try await withThrowingTaskGroup(of: (Int, Output).self) { group in
            var results = [Output?](repeating: nil, count: count)
            for (index, element) in enumerated() {
                if index >= limit, let (position, result) = try await group.next() { results[position] = result }
                group.addTask { (index, try await body(element)) }
            }
            for try await (position, result) in group { results[position] = result }
            return results.compactMap { $0 }
        }
    }
}
