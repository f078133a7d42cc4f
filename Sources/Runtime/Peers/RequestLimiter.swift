package import ClusterModel
import Synchronization
import Transport

/// A rate limiter per user.
///
/// A request over the rate is delayed, so a program that sends requests sequentially is slowed down but never fails.
final class RequestLimiter: Sendable {
    /// The burst allowance: an idle user may send at once as many requests as the rate allows in this time.
    static let burst = Duration.seconds(10)
    /// A request that would have to wait longer is refused.
    static let waitLimit = Duration.seconds(2)
    /// The maximum number of concurrent requests and streams per user.
    static let openLimit = 1024

    private struct Usage {
        /// The theoretical arrival time: when the user's requests so far would have ended at exactly the allowed rate.
        var theoreticalArrival: ContinuousClock.Instant
        var openCount = 0
    }

    private let usageByUser = Mutex<[UserID: Usage]>([:])

    /// Runs a request after its rate-limit delay; throws `RPCFailure` with code `exhausted` if the user is over a
    /// limit.
    func run(for user: UserID, perSecond rate: Int, _ body: () async throws -> Void) async throws {
        let delay = try begin(for: user, perSecond: rate, now: .now)
        defer { end(for: user, now: .now) }
        if delay > .zero { try await Task.sleep(for: delay) }
        try await body()
    }

    /// Counts a request, and returns how long it must wait.
    func begin(for user: UserID, perSecond rate: Int, now: ContinuousClock.Instant) throws -> Duration {
        func refusal(_ what: String) -> RPCFailure {
            RPCFailure(.exhausted, "user \(user) \(what)", reason: Reason(.rateLimited))
        }
        return try usageByUser.withLock { usageByUser in
            var usage = usageByUser[user] ?? Usage(theoreticalArrival: now)
            guard usage.openCount < Self.openLimit else {
                throw refusal("has \(Self.openLimit) open requests and streams, which is the limit; close some")
            }
            usage.theoreticalArrival = max(usage.theoreticalArrival, now) + .seconds(1) / rate
            let delay = now.duration(to: usage.theoreticalArrival) - Self.burst
            guard delay <= Self.waitLimit else {
                throw refusal(
                    "makes more than \(rate) requests per second, so this one was not carried out; send fewer at "
                        + "once, or ask an administrator for `godwit access rate`"
                )
            }
            usage.openCount += 1
            usageByUser[user] = usage
            return max(.zero, delay)
        }
    }

    /// Notes the end of a request, and forgets idle users once there are many.
    func end(for user: UserID, now: ContinuousClock.Instant) {
        usageByUser.withLock { usageByUser in
            usageByUser[user]?.openCount -= 1
            if usageByUser.count > 4096 {
                usageByUser = usageByUser.filter { $1.openCount > 0 || $1.theoreticalArrival > now }
            }
        }
    }
}

extension Reason.Code {
    /// A user makes too many requests.
    package static let rateLimited = Self(rawValue: "rateLimited")
}
