package import ClusterState
package import JobModel

/// Collects the oldest unhandled objects from the pages of one folder or bucket listing, in bounded memory.
package struct Listing: Sendable {
    /// An object that needs a call.
    package struct Item: Sendable, Equatable {
        package let object: SourceObject
        package let key: HandledObjects.Key

        /// A hash of the object's name, which is stored in `CallStatus.names` to prevent concurrent calls for one name.
        package var nameHash: UInt64 { stableHash(object.name) }
    }

    /// The most objects that are kept.
    package static let limit = 20_000

    /// The objects that were skipped, other than those known to be handled already.
    package private(set) var skipped = SkippedFiles()
    private let trigger: FunctionTrigger
    private let handled: HandledObjects
    private let watchedSince: Timestamp
    private let limit: Int
    private var items: [Item] = []
    private var pendingCount = 0

    /// The number of objects that need a call but exceed the limit.
    var overflowCount: Int { max(0, pendingCount - limit) }

    /// Creates an empty listing.
    ///
    /// `watchedSince` is the time at which the trigger's folder or bucket was set.
    package init(
        of trigger: FunctionTrigger,
        handled: HandledObjects,
        watchedSince: Timestamp = .epoch,
        limit: Int = limit
    ) {
        self.trigger = trigger
        self.handled = handled
        self.limit = limit
        self.watchedSince = watchedSince
    }

    /// Adds one page of the listing.
    package mutating func add(_ objects: [SourceObject]) {
        for object in objects {
            if let cause = skipReason(for: object.name) {
                skipped.add(object.name, because: cause)
                continue
            }
            switch handled.verdict(on: object) {
            case .handled: break
            // The time of a DICOMweb study only says when the listing node first saw it.
            case .touched where trigger.isDICOMweb: break
            case .touched: skipped.add(object.name, because: .sameVersion)
            case .forgotten:
                let isExisting = trigger.existing == .skip && object.arrivalTime <= watchedSince
                skipped.add(object.name, because: isExisting ? .existing : .forgotten)
            case .new(let key):
                pendingCount += 1
                items.append(Item(object: object, key: key))
                if items.count >= 2 * limit { items = oldestItems }
            }
        }
    }

    private func skipReason(for name: String) -> SkippedFiles.Cause? {
        guard !trigger.selects(name) else { return FunctionCall.Input.isValidName(name) ? nil : .name }
        let lowercased = name.lowercased()
        return trigger.suffixes.contains { lowercased.hasSuffix($0.lowercased()) } ? .suffixCase : .suffix
    }

    /// The objects that need a call, oldest first, without duplicates and up to the limit.
    var oldestItems: [Item] {
        var seen = Set<UInt64>()
        return Array(items.sorted { $0.key < $1.key }.filter { seen.insert($0.key.fingerprint).inserted }.prefix(limit))
    }
}
