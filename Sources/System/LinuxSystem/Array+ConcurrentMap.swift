extension Array where Element: Sendable {
    /// Maps the elements with at most `limit` concurrent calls of `body`, and returns the results in order.
    @discardableResult
    package func concurrentMap<Answer: Sendable>(
        limit: Int = 32,
        _ body: @escaping @Sendable (Element) async throws -> Answer
    ) async throws -> [Answer] {
        try await withThrowingTaskGroup(of: (Int, Answer).self) { group in
            var answers = [Answer?](repeating: nil, count: count)
            for (index, element) in enumerated() {
                if index >= limit, let (place, answer) = try await group.next() { answers[place] = answer }
                group.addTask { (index, try await body(element)) }
            }
            for try await (place, answer) in group { answers[place] = answer }
            return answers.compactMap { $0 }
        }
    }
}
