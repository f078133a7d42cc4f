package import ClusterModel

/// A pending mail that tells a user about withdrawn data.
package struct WithdrawalMail: Sendable, Codable, Hashable {
    package var user: UserID
    /// The time of the latest withdrawal.
    package var time: Timestamp
}

// Notifies users when dataset versions that they own or have read are withdrawn from use.
extension DatasetTable {
    private static let noticePeriod = Duration.seconds(30 * 86400)
    private static let noticeLimit = 10

    /// A user's withdrawal notices, newest first.
    ///
    /// Each notice is shown for 30 days, or for as long as the user keeps a version derived from the withdrawn data.
    package func notices(for user: UserID, at time: Timestamp) -> [String] {
        var found: [(time: Timestamp, text: String)] = []
        for dataset in all {
            for version in dataset.versions {
                guard let withdrawal = version.withdrawal, dataset.usersToNotify(of: version).contains(user) else {
                    continue
                }
                let isKept = dataset.owner == user && version.keepsFiles
                guard isKept || time < withdrawal.time + Self.noticePeriod else { continue }
                var text = version.withdrawalMessage ?? ""
                if version.readers.contains(user) {
                    text += " Your copies and results are invalid; see `godwit dataset lineage \(version.id) --down`."
                }
                if isKept { text += " Delete it with `godwit dataset remove \(version.id)`." }
                found.append((withdrawal.time, text))
            }
        }
        let omittedCount = found.count - Self.noticeLimit
        let newest: [String] = found.sorted { $0.time > $1.time }.prefix(Self.noticeLimit).map(\.text)
        return omittedCount > 0
            ? newest + ["Withdrawals concern \(omittedCount) more of the versions that you own or have read."] : newest
    }

    /// Queues a mail for each user affected by a withdrawal.
    package mutating func queueMails(forWithdrawalAt time: Timestamp, hasAddress: (UserID) -> Bool) {
        var users: Set<UserID> = []
        for dataset in all {
            for version in dataset.versions where version.withdrawal?.time == time {
                users.formUnion(dataset.usersToNotify(of: version))
            }
        }
        pendingMails.removeAll { users.contains($0.user) }
        pendingMails += users.filter(hasAddress).sorted().map { WithdrawalMail(user: $0, time: time) }
    }
}

extension Dataset {
    /// The users to notify of a withdrawal.
    ///
    /// All readers are notified. The owner and creator are too, unless the owner withdrew the version or it is removed.
    fileprivate func usersToNotify(of version: DatasetVersion) -> [UserID] {
        let isKnown = version.isWithdrawn && version.withdrawal?.by == owner || version.removed != nil
        return version.readers + (isKnown ? [] : [owner, version.creator])
    }
}
