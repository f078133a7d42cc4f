package import JobModel

/// A withdrawal whose copies some nodes have not yet reported as deleted.
package struct UnfinishedWithdrawal: Sendable, Codable, Equatable {
    /// An image that a withdrawn or invalid version holds.
    package struct Image: Sendable, Codable, Equatable {
        package let name: DatasetID
        /// The digest of the image's manifest.
        package let digest: String
    }

    /// The time that the affected versions record.
    package let time: Timestamp
    /// The nodes that have not reported, sorted.
    package var nodes: [NodeID]
    /// The users whose build caches may hold its files, sorted.
    package let users: [UserID]
    /// The images, which may have been copied to AWS.
    package let images: [Image]
}

extension DatasetTable {
    /// The withdrawals that nodes still have to report, oldest first.
    package var unfinishedWithdrawals: [UnfinishedWithdrawal] { storedWithdrawals }

    /// Asks these nodes to delete their copies of what was withdrawn or made invalid at this time.
    package mutating func beginDeletion(ofWithdrawalAt time: Timestamp, on nodes: [NodeID]) {
        var users: Set<UserID> = []
        var images: [UnfinishedWithdrawal.Image] = []
        for dataset in all {
            for version in dataset.versions where version.withdrawal?.time == time {
                users.formUnion(version.readers + [dataset.owner, version.creator])
                if let image = version.image { images.append(.init(name: dataset.name, digest: image.digest)) }
            }
        }
        guard !users.isEmpty, !nodes.isEmpty else { return }
        let withdrawal = UnfinishedWithdrawal(time: time, nodes: nodes.sorted(), users: users.sorted(), images: images)
        storedWithdrawals = unfinishedWithdrawals.filter { $0.time != time } + [withdrawal]
    }

    /// Records a node's report, and stops waiting for nodes that have left the cluster.
    package mutating func finishDeletion(
        ofWithdrawalsAt times: [Timestamp],
        on node: NodeID,
        isMember: (NodeID) -> Bool
    ) {
        var remaining = unfinishedWithdrawals
        for index in remaining.indices {
            let isReported = times.contains(remaining[index].time)
            remaining[index].nodes.removeAll { isReported && $0 == node || !isMember($0) }
        }
        remaining.removeAll(where: \.nodes.isEmpty)
        storedWithdrawals = remaining
    }
}
