import ControlMessages
import NIOHTTP1

/// The logins of programs that wait for a person's confirmation at the provider.
///
/// The server asks the provider on a task of its own, so that a client's lost connection cannot lose the outcome.
actor DeviceLogins {
    private struct Entry {
        let task: Task<Void, Never>
        var lastAsked: ContinuousClock.Instant
        var outcome: Result<WireTokenReply, any Error>?
    }

    /// The limit on logins; the one whose client has been silent longest is dropped first.
    private let capacity: Int
    /// How long a login is kept after its client has last asked for it.
    private let timeout: Duration
    private var entries: [String: Entry] = [:]

    init(capacity: Int = 512, timeout: Duration = .seconds(120)) {
        self.capacity = capacity
        self.timeout = timeout
    }

    /// Runs `finish`, and keeps its outcome under a secret ID.
    func add(_ id: String, finish: @escaping @Sendable () async throws -> WireTokenReply) {
        if entries.count >= capacity, let oldest = entries.min(by: { $0.value.lastAsked < $1.value.lastAsked }) {
            entries.removeValue(forKey: oldest.key)?.task.cancel()
        }
        let task = Task(name: "web.deviceLogin") {
            await withDiscardingTaskGroup { group in
                group.addTask { await self.record(finish, as: id) }
                await waitUntilAbandoned(id)
                entries[id] = nil
                group.cancelAll()
            }
        }
        entries[id] = Entry(task: task, lastAsked: .now)
    }

    /// The token of a confirmed login; nil while it is pending.
    ///
    /// The outcome stays for a while, for a client that did not get the reply.
    func outcome(of id: String) throws -> WireTokenReply? {
        guard let entry = entries[id] else {
            throw APIError(.notFound, "this server has forgotten the login; log in again")
        }
        if entry.outcome == nil { entries[id]?.lastAsked = .now }
        return try entry.outcome?.get()
    }

    private func record(_ finish: @Sendable () async throws -> WireTokenReply, as id: String) async {
        let outcome: Result<WireTokenReply, any Error>
        do { outcome = .success(try await finish()) } catch { outcome = .failure(error) }
        entries[id]?.outcome = outcome
    }

    private func waitUntilAbandoned(_ id: String) async {
        while let end = entries[id].map({ $0.lastAsked + timeout }), end > .now {
            do { try await Task.sleep(until: end) } catch { return }
        }
    }
}
