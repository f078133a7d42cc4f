import Replication
import Testing

@Suite struct TickerTests {
    @Test(arguments: [-2500, -1, 0, 1, 333, 86_400_007])
    func `Looks that begin at different times meet, and none waits longer than its period`(offset: Int) {
        let time = ContinuousClock.now + .milliseconds(offset)
        let beat = Ticker.next(.seconds(1), after: time)
        #expect(beat > time && beat <= time + .seconds(1))
        #expect(Ticker.next(.seconds(1), after: beat) == beat + .seconds(1))
        #expect(Ticker.next(.seconds(1), after: beat - .milliseconds(900)) == beat)
        #expect(Ticker.next(.milliseconds(250), after: beat - .milliseconds(100)) == beat)
    }
}
