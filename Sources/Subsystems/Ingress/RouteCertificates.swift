import ClusterState
import JobModel

/// Fetches the TLS certificates of ingress routes.
///
/// A certificate is fetched again when its secret changes or half of its remaining lifetime has passed.
actor RouteCertificates {
    /// The inputs that determine a host name's certificate.
    private struct Source: Equatable {
        var service: JobID
        var certificate: ServiceRoute.Certificate
        var secretChanged: Timestamp?

        /// Whether the leader has not got the certificate yet, which it reports itself.
        var isPending: Bool { certificate == .acme && secretChanged == nil }
    }

    private struct Entry {
        var source: Source
        var pem: String?
        /// When to fetch the certificate next; nil means at once.
        var nextFetch: Timestamp?
        var failures = 0
        var problem: String?
    }

    private static let backoff = Backoff(first: .milliseconds(200), maximum: .milliseconds(25_600))

    private let isEnabled: Bool
    private let now: @Sendable () -> Timestamp
    private let fetch: @Sendable (JobID, String) async throws -> (pem: String, notAfter: Timestamp)
    private let wakeups = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    private var entries: [String: Entry] = [:]

    init(
        isEnabled: Bool,
        now: @escaping @Sendable () -> Timestamp,
        fetch: @escaping @Sendable (JobID, String) async throws -> (pem: String, notAfter: Timestamp)
    ) {
        self.isEnabled = isEnabled
        self.now = now
        self.fetch = fetch
    }

    /// Messages about certificates that have expired, cannot be fetched or are refused, each with its service.
    func problems(refusedHosts: [String]) -> [(service: JobID, text: String)] {
        entries.sorted { $0.key < $1.key }.compactMap { host, entry in
            let refusal = "HAProxy refuses the certificate of \(host); its key or its signature may be too weak."
            return (entry.problem ?? (refusedHosts.contains(host) ? refusal : nil)).map { (entry.source.service, $0) }
        }
    }

    /// Records which certificates these services need, and returns those already fetched, by host name.
    func reconcile(_ services: [ServiceEndpoints]) -> [String: String] {
        guard isEnabled else { return [:] }
        var newEntries: [String: Entry] = [:]
        for service in services {
            for case .http(let host, _, let certificate?, _) in service.routes where newEntries[host] == nil {
                var source = Source(service: service.id, certificate: certificate)
                switch certificate {
                case .secret(let name): source.secretChanged = service.certificateTimes[name]
                case .acme: source.secretChanged = service.acmeTimes?[host]
                case .cluster: break
                }
                let oldEntry = entries[host]
                newEntries[host] = oldEntry?.source == source ? oldEntry : Entry(source: source, pem: oldEntry?.pem)
                if oldEntry?.source != source { wakeups.continuation.yield() }
            }
        }
        entries = newEntries
        return entries.compactMapValues(\.pem)
    }

    /// Fetches due certificates until the task is cancelled, and calls `changed` after each batch.
    func run(changed: @Sendable () -> Void) async {
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        for await _ in wakeups.stream {
            timer?.cancel()
            let due = entries.filter { !$0.value.source.isPending && $0.value.nextFetch.map { $0 <= now() } ?? true }
            for (host, entry) in due where !Task.isCancelled { await refresh(host, from: entry.source) }
            if !due.isEmpty { changed() }
            guard let next = entries.values.compactMap(\.nextFetch).min() else { continue }
            // Wake at least hourly, in case the wall clock is changed.
            let pause = min(next - now(), .seconds(3600))
            timer = Task(name: "ingress.renewal") { [wakeups] in
                try await Task.sleep(for: pause)
                wakeups.continuation.yield()
            }
        }
    }

    private func refresh(_ host: String, from source: Source) async {
        do {
            let (pem, notAfter) = try await fetch(source.service, host)
            guard entries[host]?.source == source else { return }
            var entry = Entry(source: source, pem: pem, nextFetch: now() + max((notAfter - now()) / 2, .seconds(60)))
            if notAfter < now() {
                var remedy = ""
                if case .secret(let name) = source.certificate {
                    remedy = "; replace it with `godwit secret set \(name)`"
                }
                entry.problem = "The certificate of \(host) expired at \(notAfter)\(remedy)."
            }
            entries[host] = entry
        } catch {
            guard var entry = entries[host], entry.source == source else { return }
            entry.failures += 1
            entry.nextFetch = now() + Self.backoff.delay(attempt: entry.failures)
            if entry.failures > 3 { entry.problem = "The certificate of \(host) cannot be fetched: \(error)" }
            entries[host] = entry
        }
    }
}
