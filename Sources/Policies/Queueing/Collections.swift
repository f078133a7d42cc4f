import ClusterModel

/// A binary min-heap.
struct Heap<Element: Comparable & Sendable>: Sendable {
    private var elements: [Element]

    init(_ elements: [Element] = []) {
        self.elements = elements
        for index in (0..<elements.count / 2).reversed() { siftDown(index) }
    }

    var first: Element? { elements.first }

    mutating func push(_ element: Element) {
        elements.append(element)
        var index = elements.count - 1
        while index > 0, elements[index] < elements[(index - 1) / 2] {
            elements.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    mutating func pop() -> Element? {
        guard !elements.isEmpty else { return nil }
        elements.swapAt(0, elements.count - 1)
        defer { siftDown(0) }
        return elements.removeLast()
    }

    private mutating func siftDown(_ start: Int) {
        var index = start
        while case var child = 2 * index + 1, child < elements.count {
            if child + 1 < elements.count, elements[child + 1] < elements[child] { child += 1 }
            guard elements[child] < elements[index] else { return }
            elements.swapAt(index, child)
            index = child
        }
    }
}

/// A dictionary keyed by job ID, sharded so that copy-on-write copies only one shard.
struct JobMap<Value: Sendable>: Sendable {
    private var shards = [[String: Value]](repeating: [:], count: 251)

    subscript(id: JobID) -> Value? {
        get { shards[shardIndex(id)][id.rawValue] }
        set { shards[shardIndex(id)][id.rawValue] = newValue }
    }

    mutating func remove(_ id: JobID) -> Value? {
        let shard = shardIndex(id)
        return shards[shard].isEmpty ? nil : shards[shard].removeValue(forKey: id.rawValue)
    }

    /// The values, in no particular order.
    var values: [Value] { shards.flatMap(\.values) }

    /// Picks a shard with a cheap hash, because the shard's dictionary computes the full `hashValue` anyway.
    ///
    /// An uneven spread only makes some copies larger.
    private func shardIndex(_ id: JobID) -> Int {
        Int(id.rawValue.utf8.reduce(UInt(0)) { $0 &* 33 &+ UInt($1) } % 251)
    }
}

/// A bit set of node indices.
struct NodeSet: Sendable {
    private var words: [UInt64] = []

    subscript(node: Int) -> Bool {
        get { node >> 6 < words.count && words[node >> 6] & (1 &<< UInt64(node & 63)) != 0 }
        set {
            while words.count <= node >> 6 { words.append(0) }
            if self[node] != newValue { words[node >> 6] ^= 1 &<< UInt64(node & 63) }
        }
    }

    /// The smallest member greater than `node`; pass -1 for the first.
    func next(after node: Int) -> Int? {
        var index = (node + 1) >> 6
        var mask = UInt64.max &<< UInt64((node + 1) & 63)
        while index < words.count {
            if words[index] & mask != 0 { return index << 6 + (words[index] & mask).trailingZeroBitCount }
            index += 1
            mask = .max
        }
        return nil
    }

    var count: Int { words.reduce(0) { $0 + $1.nonzeroBitCount } }

    /// Every `step`th member, after skipping the first `offset` members.
    func sample(step: Int, offset: Int) -> NodeSet {
        var sample = NodeSet()
        var skipped = offset
        for (index, var word) in words.enumerated() {
            while skipped < word.nonzeroBitCount {
                for _ in 0..<skipped { word &= word - 1 }
                sample[index << 6 + word.trailingZeroBitCount] = true
                skipped = step
            }
            skipped -= word.nonzeroBitCount
        }
        return sample
    }

    func intersects(_ other: NodeSet) -> Bool { zip(words, other.words).contains { $0 & $1 != 0 } }
}
