package import ClusterState
package import JobModel

/// Gathers the objects of one listing that still need a call.
package struct Listing: Sendable {
    /// An object that needs a call.
    package struct Item: Sendable, Equatable {
        package let object: SourceObject
        package let key: HandledObjects.Key

        /// See `CallStatus.names`.
        package var nameHash: UInt64 { stableHash(object.name) }
    }

    /// The most objects that are kept.
    package static let limit = 20_000

    /// Objects with another suffix, or with a name that cannot be a path.
    package private(set) var skipped = 0
    private let trigger: FunctionTrigger
    private let handled: HandledObjects
    private let limit: Int
    private var items: [Item] = []
    private var pending = 0

    /// How many objects need a call and are not kept.
    var overflow: Int { max(0, pending - limit) }

    /// Has seen nothing yet.
    package init(of trigger: FunctionTrigger, handled: HandledObjects, limit: Int = limit) {
        (self.trigger, self.handled, self.limit) = (trigger, handled, limit)
    }

    /// Takes one page.
    package mutating func add(_ objects: [SourceObject]) {
        for object in objects {
            guard trigger.selects(object.name), FunctionCall.Input.isName(object.name) else {
                skipped += 1
                continue
            }
            let key = HandledObjects.Key(object)
            guard !handled.contains(key) else { continue }
            pending += 1
            items.append(Item(object: object, key: key))
            if items.count >= 2 * limit { items = oldest }
        }
    }

    /// The oldest objects that need a call, in that order; an object that was listed twice is there once.
    var oldest: [Item] {
        var seen = Set<UInt64>()
        return Array(items.sorted { $0.key < $1.key }.filter { seen.insert($0.key.fingerprint).inserted }.prefix(limit))
    }
}
