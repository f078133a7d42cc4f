package import ControlMessages

extension WireJobListRequest {
    /// Passes each page to `receive` in order, while prefetching the next page.
    ///
    /// The first page is smaller, so that output starts sooner.
    ///
    /// An agent without pagination returns a single page.
    package func forEachPage(
        fetch ask: @escaping @Sendable (Self) async throws -> WireJobListReply,
        _ receive: (WireJobListReply) throws -> Void
    ) async throws {
        var request = self
        request.pageSize = 250
        var page = try await ask(request)
        while !page.nextPageToken.isEmpty {
            request.pageSize = 1000
            request.pageToken = page.nextPageToken
            let nextRequest = request
            async let next = ask(nextRequest)
            try receive(page)
            page = try await next
        }
        try receive(page)
    }

    /// Fetches all pages and merges them into one reply.
    package func allPages(
        fetch ask: @escaping @Sendable (Self) async throws -> WireJobListReply
    ) async throws -> WireJobListReply {
        var all = WireJobListReply()
        try await forEachPage(fetch: ask) { page in
            all.jobs += page.jobs
            all.ageSeconds = max(all.ageSeconds, page.ageSeconds)
        }
        return all
    }
}
