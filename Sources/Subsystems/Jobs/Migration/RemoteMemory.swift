import Checkpointing
import JobModel
import ImageStore
import LinuxSystem
import Synchronization
import Transport

/// Contiguous pages in a process's address space.
struct PageRun: Sendable, Equatable {
    /// A multiple of the page size.
    var address: UInt64
    /// At least 1.
    var pageCount: UInt64
}

/// The destination's request for pages of a migrating job.
package struct PagesRequest: Sendable, Equatable {
    var job: JobID
    /// The number of the migration, counted per job.
    var number: UInt64
    /// The process ID inside the container.
    var process: UInt64
    /// At most `pageLimit` pages in all.
    var runs: [PageRun]
    /// Whether a process is blocked on these pages.
    var isUrgent = false

    /// The most memory in one request, so that the reply fits into an RPC frame even without compression.
    static let byteLimit: UInt64 = 1 << 20
    /// The same limit in pages of the smallest size.
    static let pageLimit = byteLimit / 4096
}

/// Fetches the memory of a migrated container from the source while the container runs (post-copy).
///
/// The missing pages are grouped into batches, which are read ahead of CRIU with several requests in flight. A page
/// fault is fetched at once. Failed requests are retried until no reply has come for `timeout`. Reads then throw, which
/// kills the container, so it never sees a wrong page.
final class RemoteMemory: PageSource {
    /// Pages that are fetched together.
    private struct Batch: Sendable {
        var process: UInt64
        var runs: [PageRun]
        var byteCount: Int
    }

    /// A run of pages, and its byte offset in its batch.
    private struct Location: Sendable {
        var run: PageRun
        var batch: Int
        var offset: Int
    }

    private struct State {
        /// Nil after ``close()``.
        var cache: PageCache?
        var tasks: [Int: Task<Void, Never>] = [:]
        var requestCount = 0
        /// For each process, the batch that CRIU's background transfer read last.
        var readPositions: [UInt64: Int] = [:]
        var lastReply = ContinuousClock.now
        var sent: ByteCount = .zero
        var failure: RestoreProblem?
    }

    let byteCount: ByteCount
    private let job: JobID
    private let number: UInt64
    private let timeout: Duration
    private let fetch: @Sendable (PagesRequest) async throws -> [DumpPiece]
    private let batches: [Batch]
    private let locations: [UInt64: [Location]]
    private let state: Mutex<State>
    private let replyEvent: ThreadEvent
    private let pageBytes: UInt64

    /// Groups the pages that the dump omits into batches; `fetch` sends one request to the source.
    init(
        _ memory: DumpedMemory,
        of migration: (job: JobID, number: UInt64),
        timeout: Duration = .seconds(20),
        fetch: @escaping @Sendable (PagesRequest) async throws -> [DumpPiece]
    ) throws(SystemError) {
        job = migration.job
        number = migration.number
        self.timeout = timeout
        self.fetch = fetch
        let pageBytes = memory.pageBytes
        self.pageBytes = pageBytes
        let pageLimit = PagesRequest.byteLimit / pageBytes
        var batches: [Batch] = []
        var locations: [UInt64: [Location]] = [:]
        for (process, map) in memory.processes.sorted(by: { $0.key < $1.key }) {
            var batch = Batch(process: process, runs: [], byteCount: 0)
            for run in map.runs where !run.flags.contains(.present) {
                var address = run.address
                var remainingPages = run.pageCount
                while remainingPages > 0 {
                    let freePages = pageLimit - UInt64(batch.byteCount) / pageBytes
                    let part = PageRun(address: address, pageCount: min(remainingPages, freePages))
                    locations[process, default: []].append(
                        Location(run: part, batch: batches.count, offset: batch.byteCount)
                    )
                    batch.runs.append(part)
                    batch.byteCount += Int(part.pageCount * pageBytes)
                    address += part.pageCount * pageBytes
                    remainingPages -= part.pageCount
                    if UInt64(batch.byteCount) == pageLimit * pageBytes {
                        batches.append(batch)
                        batch = Batch(process: process, runs: [], byteCount: 0)
                    }
                }
            }
            if !batch.runs.isEmpty { batches.append(batch) }
        }
        self.batches = batches
        self.locations = locations
        byteCount = .bytes(batches.reduce(0) { $0 + Int64($1.byteCount) })
        let pageCounts = batches.map { $0.byteCount / Int(pageBytes) }
        state = Mutex(State(cache: PageCache(pageCounts: pageCounts, pageBytes: Int(pageBytes))))
        replyEvent = try ThreadEvent()
    }

    deinit { close() }

    /// The compressed bytes that were received.
    var sentBytes: ByteCount { state.withLock { $0.sent } }

    func read(process: UInt64, address: UInt64, pageCount: UInt64, into output: inout [UInt8]) throws -> Int {
        guard let location = location(of: address, in: process) else {
            throw RestoreProblem.unavailable(
                reason: "the dump of job \(job) has no page of process \(process) at address \(address)"
            )
        }
        let skipped = (address - location.run.address) / pageBytes
        let count = min(pageCount, location.run.pageCount - skipped)
        let first = location.offset / Int(pageBytes) + Int(skipped)
        let pages = first..<first + Int(count)
        // CRIU asks for a single page after a fault, and for ranges in its background transfer.
        let isFault = pageCount == 1
        while true {
            let found: Int = try state.withLock { state in
                if let failure = state.failure { throw failure }
                guard let found = state.cache?.read(pages, of: location.batch, into: &output) else {
                    throw RestoreProblem.unavailable(reason: "the memory was closed")
                }
                if !isFault { state.readPositions[process] = location.batch }
                if found == 0, let fetch = state.cache?.fetchForMiss(pages, of: location.batch, isFault: isFault) {
                    start(fetch, &state)
                }
                return found
            }
            if found > 0 { return found }
            // The fetch signals its success or failure within the timeout.
            _ = replyEvent.wait(within: .seconds(5))
        }
    }

    func prefetch(process: UInt64, address: UInt64) { state.withLock { readAhead(in: process, &$0) } }

    func close() {
        let tasks = state.withLock { state in
            state.cache = nil
            return Array(state.tasks.values)
        }
        for task in tasks { task.cancel() }
        replyEvent.signal()
    }

    private func location(of address: UInt64, in process: UInt64) -> Location? {
        guard let locations = locations[process] else { return nil }
        let after = locations.firstSortedIndex { $0.run.address > address }
        guard after > 0 else { return nil }
        let found = locations[after - 1]
        let within = address - found.run.address
        return within < found.run.pageCount * pageBytes && within % pageBytes == 0 ? found : nil
    }

    // MARK: Fetching

    /// Prefetches the next batches of a process; all processes together read about 48 batches ahead.
    private func readAhead(in process: UInt64, _ state: inout State) {
        guard state.failure == nil, let first = locations[process]?.first, let last = locations[process]?.last else {
            return
        }
        let readPosition = state.readPositions[process] ?? first.batch
        let end = min(last.batch + 1, readPosition + max(2, min(16, 48 / locations.count)))
        for fetch in state.cache?.readAhead(readPosition..<end) ?? [] { start(fetch, &state) }
    }

    private func start(_ fetch: PageCache.Fetch, _ state: inout State) {
        if state.tasks.isEmpty { state.lastReply = .now }
        state.requestCount += 1
        let id = state.requestCount
        state.tasks[id] = Task(name: "migration.pages") { [weak self] in await self?.fetchWithRetries(fetch, id) }
    }

    private func runs(of fetch: PageCache.Fetch) -> [PageRun] {
        var addresses: [UInt64] = []
        for run in batches[fetch.batch].runs { addresses += (0..<run.pageCount).map { run.address + $0 * pageBytes } }
        var runs: [PageRun] = []
        for page in fetch.pages {
            if let last = runs.last, last.address + last.pageCount * pageBytes == addresses[page] {
                runs[runs.count - 1].pageCount += 1
            } else {
                runs.append(PageRun(address: addresses[page], pageCount: 1))
            }
        }
        return runs
    }

    private func fetchWithRetries(_ pageFetch: PageCache.Fetch, _ id: Int) async {
        let process = batches[pageFetch.batch].process
        let request = PagesRequest(
            job: job,
            number: number,
            process: process,
            runs: runs(of: pageFetch),
            isUrgent: pageFetch.isUrgent
        )
        while !Task.isCancelled {
            do {
                let pieces = try await fetch(request)
                let bytes = try await PagePieces.decode(pieces, byteCount: pageFetch.pages.count * Int(pageBytes))
                let sent = pieces.reduce(0) { $0 + $1.stored.count }
                state.withLock { state in
                    state.tasks[id] = nil
                    state.lastReply = .now
                    state.sent = state.sent + .bytes(Int64(sent))
                    state.cache?.store(bytes, for: pageFetch)
                    readAhead(in: process, &state)
                }
                return replyEvent.signal()
            } catch {
                if let problem = fatalProblem(error) { return fail(problem) }
                try? await Task.sleep(for: .milliseconds(100))
            }
        }
    }

    private func fail(_ problem: RestoreProblem) {
        state.withLock { $0.failure = $0.failure ?? problem }
        replyEvent.signal()
    }

    /// The problem that ends the post-copy; nil if the request should be retried.
    private func fatalProblem(_ error: any Error) -> RestoreProblem? {
        if let failure = error as? RPCFailure {
            switch failure.code {
            case .unavailable, .deadlineExceeded, .exhausted, .conflict, .cancelled: break
            case .notFound, .forbidden, .unimplemented, .invalid, .internal:
                return .unavailable(reason: failure.message)
            }
        }
        guard state.withLock({ ContinuousClock.now - $0.lastReply > timeout }) else { return nil }
        return .unavailable(reason: "nothing came from the source for \(timeout.text): \(error)")
    }
}
