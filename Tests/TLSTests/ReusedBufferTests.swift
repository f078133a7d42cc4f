import NIO
import TLS
import Testing

struct ReusedBufferTests {
    @Test func `A message that somebody still holds is not written over`() {
        var reused = ReusedBuffer()
        let held = ["first", "other", "third"].map { text in
            var buffer = reused.take(capacity: 16)
            buffer.writeString(text)
            reused.keep(buffer)
            return buffer.slice()
        }
        #expect(held.map { String(buffer: $0) } == ["first", "other", "third"])
    }

    @Test(arguments: [(ReusedBuffer.capacityLimit, true), (ReusedBuffer.capacityLimit + 1, false)])
    func `Only small memory is kept, and it comes back empty`(byteCount: Int, isKept: Bool) {
        var reused = ReusedBuffer()
        reused.keep(ByteBuffer(repeating: 7, count: byteCount))
        let next = reused.take(capacity: 16)
        #expect((next.capacity >= byteCount) == isKept)
        #expect(next.readableBytes == 0)
    }
}
