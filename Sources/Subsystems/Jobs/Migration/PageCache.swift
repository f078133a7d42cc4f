/// Decides which pages a post-copy migration fetches, and keeps them until CRIU asks for them.
///
/// CRIU reads all processes in turn, with page faults in between, so the rest of a batch may be read much later than
/// its first page. Unread pages are therefore never dropped: a full cache fetches only what is asked for.
struct PageCache: Sendable {
    /// A request for some pages of one batch, which are identified by their indexes in the batch.
    struct Fetch: Sendable, Equatable {
        var batch: Int
        var pages: [Int]
        var isUrgent: Bool
        /// Whether the pages serve a single read and bypass the cache.
        var isExact = false
    }

    private struct Batch {
        let pageCount: Int
        /// `pages` and `isRead` are allocated at their first use.
        var pages: [ArraySlice<UInt8>?] = []
        var isRead: [Bool] = []
        var readCount = 0
        var inFlight: Fetch?
        /// Whether the batch counts towards `unreadPages`.
        var isReserved = false
    }

    private var batches: [Batch]
    private let pageBytes: Int
    private let pageLimit: Int
    /// The total pages of the cached or in-flight batches that are not fully read.
    private var unreadPages = 0
    /// The fully read batches, oldest first, kept because a newly forked process reads the same pages again.
    private var consumedBatches: [Int] = []
    private var consumedPages = 0
    private var inFlightCount = 0
    private var exactFetch: (fetch: Fetch, bytes: [UInt8]?)?

    /// The number of batches in flight at which read-ahead stops.
    private static let requestLimit = 6

    /// Creates a cache that holds up to `byteLimit` of unread batches, plus a quarter of that in fully read batches.
    init(pageCounts: [Int], pageBytes: Int, byteLimit: Int = 128 << 20) {
        batches = pageCounts.map { Batch(pageCount: $0) }
        self.pageBytes = pageBytes
        pageLimit = byteLimit / pageBytes
    }

    /// Appends the cached pages at the start of the range, and returns their number.
    mutating func read(_ pages: Range<Int>, of batch: Int, into output: inout [UInt8]) -> Int {
        var count = 0
        if let exactFetch, let bytes = exactFetch.bytes, exactFetch.fetch.batch == batch,
            exactFetch.fetch.pages.elementsEqual(pages)
        {
            output += bytes
            count = pages.count
        } else if !batches[batch].pages.isEmpty {
            while count < pages.count, let page = batches[batch].pages[pages.lowerBound + count] {
                output += page
                count += 1
            }
        }
        guard count > 0 else { return 0 }
        exactFetch = nil
        if batches[batch].isRead.isEmpty {
            batches[batch].isRead = Array(repeating: false, count: batches[batch].pageCount)
        }
        for page in pages.prefix(count) where !batches[batch].isRead[page] {
            batches[batch].isRead[page] = true
            batches[batch].readCount += 1
        }
        retireIfRead(batch)
        return count
    }

    /// Returns the fetch to start for a cache miss, or nil if the caller should wait for a fetch that is in flight.
    mutating func fetchForMiss(_ pages: Range<Int>, of batch: Int, isFault: Bool) -> Fetch? {
        guard exactFetch == nil else { return nil }
        if let inFlight = batches[batch].inFlight, inFlight.pages.contains(pages.lowerBound) {
            // A page fault gets its own urgent request, since the bandwidth limit may delay the one in flight.
            if inFlight.isUrgent || !isFault { return nil }
        } else if isUnread(pages.lowerBound, of: batch), let fetch = reserve(batch, isUrgent: isFault) {
            return fetch
        }
        let fetch = Fetch(batch: batch, pages: Array(pages), isUrgent: isFault, isExact: true)
        exactFetch = (fetch, nil)
        return fetch
    }

    /// The fetches that read ahead into the given batches.
    mutating func readAhead(_ next: Range<Int>) -> [Fetch] {
        next.compactMap { inFlightCount < Self.requestLimit ? reserve($0, isUrgent: false) : nil }
    }

    /// Stores the reply to a fetch.
    mutating func store(_ bytes: [UInt8], for fetch: Fetch) {
        guard !fetch.isExact else {
            if exactFetch?.fetch == fetch { exactFetch?.bytes = bytes }
            return
        }
        var pages = [ArraySlice<UInt8>?](repeating: nil, count: batches[fetch.batch].pageCount)
        for (index, page) in fetch.pages.enumerated() {
            pages[page] = bytes[index * pageBytes..<(index + 1) * pageBytes]
        }
        batches[fetch.batch].pages = pages
        batches[fetch.batch].inFlight = nil
        inFlightCount -= 1
        retireIfRead(fetch.batch)
    }

    private func isUnread(_ page: Int, of batch: Int) -> Bool {
        batches[batch].isRead.isEmpty || !batches[batch].isRead[page]
    }

    /// Reserves cache space for a batch, and returns its fetch.
    ///
    /// Page faults may fill only half of the cache, so that scattered faults leave space for read-ahead.
    private mutating func reserve(_ batch: Int, isUrgent: Bool) -> Fetch? {
        let count = batches[batch].pageCount
        guard !batches[batch].isReserved, batches[batch].readCount < count,
            unreadPages + count <= (isUrgent ? pageLimit / 2 : pageLimit)
        else { return nil }
        let fetch = Fetch(batch: batch, pages: (0..<count).filter { isUnread($0, of: batch) }, isUrgent: isUrgent)
        batches[batch].isReserved = true
        batches[batch].inFlight = fetch
        unreadPages += count
        inFlightCount += 1
        return fetch
    }

    private mutating func retireIfRead(_ batch: Int) {
        let count = batches[batch].pageCount
        guard batches[batch].isReserved, batches[batch].inFlight == nil, batches[batch].readCount == count else {
            return
        }
        batches[batch].isReserved = false
        unreadPages -= count
        consumedBatches.append(batch)
        consumedPages += count
        while consumedPages > pageLimit / 4 {
            let oldest = consumedBatches.removeFirst()
            consumedPages -= batches[oldest].pageCount
            batches[oldest].pages = []
        }
    }
}
