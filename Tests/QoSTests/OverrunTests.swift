import Testing

@testable import QoS

struct OverrunTests {
    @Test(arguments: [
        (13.4, 7.6, "5.0 s", "13 s", "8.0 s"), (9.44, 2.06, "7.3 s", "9.4 s", "2.1 s"),
        (7250, 3535, "1 h 2 min", "2 h 1 min", "59 min"),
    ])
    func `The rounded times add up`(needed: Double, left: Double, late: String, takes: String, due: String) {
        let overrun = Overrun(neededSeconds: needed, secondsLeft: left)
        #expect(overrun.delayText("about") == " by about \(late)")
        #expect(overrun.comparisonText == "the remaining work takes \(takes), and the deadline is in \(due)")
    }

    @Test func `No amount is given when it rounds to nothing`() {
        #expect(Overrun(neededSeconds: 20.2, secondsLeft: 19.9).delayText("about").isEmpty)
    }
}
