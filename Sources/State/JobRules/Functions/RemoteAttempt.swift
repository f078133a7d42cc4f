package import JobModel
package import NodeRules
package import ShareRules
import StateCore

/// The price of a call's present attempt in AWS.
package struct RemoteAttempt: Sendable, Codable, Equatable {
    /// The currency of AWS's prices.
    static let currency = "USD"
    /// The site of these attempts in usage records.
    static let site = "aws"

    /// US dollars an hour.
    package var price: Double
    /// What the attempt costs if it reaches its time limit; the budget sets this aside until it has ended.
    package var reserved: Double

    package init(price: Double, reserved: Double) {
        self.price = price
        self.reserved = reserved
    }
}

/// What the ended attempts in AWS have cost in the latest calendar month.
package struct RemoteSpending: Sendable, Codable, Equatable {
    /// Such as `2027-01`, in UTC.
    private var month = ""
    private var amount = 0.0

    package init() {}

    /// US dollars in the month of `time`.
    package func amount(at time: Timestamp) -> Double { Self.month(of: time) > month ? 0 : amount }

    mutating func add(_ cost: Double, at time: Timestamp) {
        amount = amount(at: time) + cost
        month = max(month, Self.month(of: time))
    }

    private static func month(of time: Timestamp) -> String { String(time.secondsText.prefix(7)) }
}

extension NodeRecord {
    /// The terms on which the node sends calls to AWS; a node that a user owns is not trusted with that.
    package var awsOffer: AWSOffer? {
        owner == nil ? label(AWSOffer.labelKey).flatMap { AWSOffer(labelValue: $0) } : nil
    }
}

extension [NodeRecord] {
    /// The places in AWS to which some node sends the calls of an account, also if that node is down now.
    package func remotePlaces(for account: ShareAccount) -> [CallPlace] {
        guard account.sites == nil else { return [] }
        let offers = filter { $0.state == .active || $0.state == .lost }.compactMap(\.awsOffer)
        return offers.filter { $0.serves(account.name) }.flatMap(\.places)
    }
}

extension JobRecord {
    /// The places that a call may still use, in order.
    package var remainingPlaces: [CallPlace] {
        guard let call, let runOn = specification.function?.runOn else { return [.cluster] }
        let chosen = specification.files.call?.place
        return runOn.filter { $0 == chosen ?? $0 && !call.abandonedPlaces.contains($0) }
    }

    /// Whether the job is a waiting call that can run only in AWS, so that the scheduler leaves it alone.
    package var awaitsRemotePlace: Bool {
        state == .queued && specification.function?.runOn != nil && !specification.isRemoteCall
            && !remainingPlaces.contains(.cluster)
    }

    /// Whether the job is a call that waits only for a place, and has one in AWS left.
    package func mayBeSent(at time: Timestamp) -> Bool {
        call != nil && state == .queued && assignment == nil && !isOnHold && !isThrottled && !hasUnmetDependencies
            && !awaitsDatasets && attempts.notBefore ?? time <= time && remainingPlaces.contains { $0 != .cluster }
    }

    /// Where a call runs, or ran last; nil before its first start.
    package var callPlace: CallPlace? {
        guard let call, node != nil else { return nil }
        return call.lastRemoteRun.flatMap { $0.incarnation == incarnation ? $0.place : nil } ?? .cluster
    }
}

extension Reason.Code {
    /// A call was sent to AWS.
    package static let sentToAWS = Self(rawValue: "sentToAWS")
    /// A call cannot be sent to AWS now.
    package static let awsUnavailable = Self(rawValue: "awsUnavailable")
}
