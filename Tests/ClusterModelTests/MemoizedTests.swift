import JobModel
import Testing

struct MemoizedTests {
    /// Tells when it is compared.
    private struct Element: Equatable {
        @TaskLocal static var isCompared: @Sendable () -> Void = {}
        var number: Int

        static func == (left: Self, right: Self) -> Bool {
            isCompared()
            return left.number == right.number
        }
    }

    @Test func `A value is made again when its list has changed, and only then`() {
        var (derived, calls) = (Memoized<Int, Int>(), 0)
        let sums = [[1, 2], [1, 2], [1, 3], [], [], [1, 2]].map { list in
            derived.value(of: list) { list in
                calls += 1
                return list.reduce(0, +)
            }
        }
        #expect(sums == [3, 3, 4, 0, 0, 3] && calls == 4)
    }

    @Test func `The list of the last look is not gone through again`() async {
        let (first, equal) = ((0..<10).map(Element.init), (0..<10).map(Element.init))
        var derived = Memoized<Element, Int>()
        #expect([first, equal].map { derived.value(of: $0, \.count) } == [10, 10])
        await confirmation(expectedCount: 0) { compared in
            Element.$isCompared.withValue(
                { compared() },
                operation: { #expect(derived.value(of: equal, \.count) == 10) }
            )
        }
    }
}
