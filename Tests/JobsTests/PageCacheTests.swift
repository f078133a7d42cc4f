import Testing

@testable import Jobs

/// Pages have two bytes here: their batch, and their position in it.
struct PageCacheTests {
    private struct Transfer {
        var cache = PageCache(pageCounts: Array(repeating: 16, count: 120), pageBytes: 2, byteLimit: 16 * 32)
        var sentCount = 0

        mutating func answer(_ fetch: PageCache.Fetch) {
            sentCount += fetch.pages.count
            cache.store(fetch.pages.flatMap { [UInt8(fetch.batch), UInt8($0)] }, for: fetch)
        }

        mutating func read(_ pages: Range<Int>, of batch: Int) {
            var output: [UInt8] = []
            if cache.read(pages, of: batch, into: &output) == 0,
                let fetch = cache.fetchForMiss(pages, of: batch, isFault: pages.count == 1)
            {
                answer(fetch)
                _ = cache.read(pages, of: batch, into: &output)
            }
            let expected: [UInt8] = pages.flatMap { [UInt8(batch), UInt8($0)] }
            #expect(output == expected)
        }
    }

    @Test(arguments: [1, 3, 60])
    func `Scattered faults and processes that are read in turn send each page once`(processCount: Int) {
        var transfer = Transfer()
        for batch in 0..<120 { transfer.read(0..<1, of: batch * 7 % 120) }
        #expect(transfer.sentCount <= 120 + 8 * 16, "faults fill half of the cache at most")
        let length = 120 / processCount
        for step in 0..<length {
            for pages in [1..<4, 4..<16] {
                for first in stride(from: 0, to: 120, by: length) {
                    transfer.read(pages, of: first + step)
                    for fetch in transfer.cache.readAhead(first + step..<first + length) { transfer.answer(fetch) }
                }
            }
        }
        #expect(transfer.sentCount == 120 * 16)
    }

    @Test func `A forked process gets recent pages from the cache, and old ones from the source`() {
        var transfer = Transfer()
        for batch in 0..<10 { transfer.read(0..<16, of: batch) }
        transfer.read(0..<16, of: 9)
        #expect(transfer.sentCount == 160)
        transfer.read(2..<5, of: 0)
        #expect(transfer.sentCount == 163)
    }

    @Test func `A fault overtakes a background request with one page`() {
        var transfer = Transfer()
        let ahead = transfer.cache.readAhead(0..<1)
        transfer.read(3..<4, of: 0)
        #expect(transfer.sentCount == 1)
        for fetch in ahead { transfer.answer(fetch) }
        transfer.read(4..<16, of: 0)
        #expect(transfer.sentCount == 17)
    }
}
