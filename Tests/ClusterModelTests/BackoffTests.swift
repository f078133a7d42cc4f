import ClusterModel
import Testing

struct BackoffTests {
    @Test func successiveDelaysDoubleUpToTheMaximum() {
        var backoff = Backoff(first: .seconds(3), maximum: .seconds(20))
        let seconds = (0..<5).map { _ in backoff.next().components.seconds }
        #expect(seconds == [3, 6, 12, 20, 20])
    }

    @Test func constantDelayDoesNotGrow() {
        #expect(Backoff.constant(.seconds(2)).delay(attempt: 9) == .seconds(2))
    }
}
