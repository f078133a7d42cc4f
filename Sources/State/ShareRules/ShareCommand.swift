package import JobModel
import StateCore

/// Changes accounts, queues, reservations, licences and node labels; a record replaces that of the same name.
package enum ShareCommand: SubsystemCommand {
    case setAccountShare(ShareAccount, by: UserID, time: Timestamp)
    case removeAccountShare(AccountID, by: UserID, time: Timestamp)
    case setHalfLife(Duration, by: UserID, time: Timestamp)
    case setQueue(JobQueue, by: UserID, time: Timestamp)
    case removeQueue(QueueID, by: UserID, time: Timestamp)
    case reserve(Reservation, by: UserID, time: Timestamp)
    case unreserve(ReservationID, by: UserID, time: Timestamp)
    /// Replaces the labels that administrators have given a node; `labels` is sorted by key.
    case labelNode(NodeID, labels: [Label], by: UserID, time: Timestamp)
    /// Sets how many licences of a name the cluster has, or removes the name if `total` is nil.
    case setLicence(name: String, total: Int?, by: UserID, time: Timestamp)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setAccountShare, removeAccountShare, setHalfLife, setQueue, removeQueue, reserve, unreserve, labelNode
        case setLicence
    }

    package var requiredVersion: Int {
        if case .setLicence = self { return 11 }
        guard case .setAccountShare(let account, _, _) = self else { return 9 }
        if account.sites != nil || account.teachers != nil { return 11 }
        return account.sharesWork != nil || account.quota.gpus != account.quota.gpus?.rounded() ? 10 : 9
    }

    /// Whether it has a name that is valid only with ``StateFeature/schedulingNames``.
    package var needsSchedulingNames: Bool {
        let names: [String] =
            switch self {
            case .setAccountShare(let account, _, _): [account.name.rawValue]
            case .setQueue(let queue, _, _): [queue.name.rawValue] + queue.accounts.map(\.rawValue)
            case .reserve(let new, _, _): [new.name.rawValue] + new.accounts.map(\.rawValue)
            default: []
            }
        return names.contains { isSchedulingName($0) && !isDNSLabel($0) }
    }

    package var time: Timestamp? { origin.time }

    var origin: (by: UserID, time: Timestamp) {
        switch self {
        case .setAccountShare(_, let by, let time), .removeAccountShare(_, let by, let time),
            .setHalfLife(_, let by, let time), .setQueue(_, let by, let time), .removeQueue(_, let by, let time),
            .reserve(_, let by, let time), .unreserve(_, let by, let time), .labelNode(_, _, let by, let time),
            .setLicence(_, _, let by, let time):
            (by, time)
        }
    }
}
