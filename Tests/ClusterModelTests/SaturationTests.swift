import JobModel
import Testing

struct SaturationTests {
    private let first = Timestamp(rawValue: .min)
    private let last = Timestamp(rawValue: .max)

    @Test(arguments: [1e19, 1e300, Double.infinity]) func conversionsStopAtTheEnds(number: Double) {
        #expect(Int(saturating: number) == .max && Int(saturating: -number) == .min)
        #expect(Timestamp(seconds: number) == last && Timestamp(seconds: -number) == first)
        let length = Duration.seconds(saturating: number)
        #expect(length.nanoseconds == .max && length.text == "1157407407 d 9 h")
        #expect(Timestamp(seconds: 1) + length == last && Timestamp(seconds: -1) - length == first)
    }

    @Test func whatIsNoNumberIsZero() {
        #expect(Int(saturating: .nan) == 0 && Duration.seconds(saturating: .nan) == .zero)
    }

    @Test func theEndsCanBeSubtractedAndPrinted() {
        #expect((last - first).text == "213503 d 23 h")
        #expect(first.description == "1677-09-21T00:12:43.145Z" && last.description == "2262-04-11T23:47:16.854Z")
        #expect(ByteCount.bytes(.max) + .bytes(1) == .bytes(.max))
        #expect(ByteCount.bytes(.min) - .bytes(1) == .bytes(.min))
    }
}
