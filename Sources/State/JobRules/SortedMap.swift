import JobModel

/// An ordered map that is cheap to change after it was copied.
///
/// Every reader of the state holds a copy while the next command is applied, so a dictionary would be copied whole on
/// each write. This map keeps its entries in sorted chunks, and a write copies only one chunk and the list of chunks.
package struct SortedMap<Key: Comparable & Sendable, Value: Sendable>: Sendable {
    /// A key with its value.
    package typealias Entry = (key: Key, value: Value)

    /// The entries in ascending order; no chunk is empty.
    private var chunks: [[Entry]] = []
    /// How many keys have a value.
    package private(set) var count = 0

    /// The maximum size of a chunk, near the square root of the largest expected count.
    private static var chunkLimit: Int { 384 }

    package init() {}

    /// Whether the map has no entries.
    package var isEmpty: Bool { count == 0 }

    /// The value of a key; nil removes it.
    package subscript(key: Key) -> Value? {
        get {
            let (chunk, index) = position { $0 >= key }
            return chunk < chunks.count && chunks[chunk][index].key == key ? chunks[chunk][index].value : nil
        }
        set { update(key) { $0 = newValue } }
    }

    /// Changes, adds or removes a value in place.
    package mutating func update(_ key: Key, _ change: (inout Value?) -> Void) {
        var (chunk, index) = position { $0 >= key }
        if chunks.isEmpty { chunks = [[]] }
        if chunk == chunks.count {
            chunk -= 1
            index = chunks[chunk].count
        }
        count -= chunks[chunk].count
        let exists = index < chunks[chunk].count && chunks[chunk][index].key == key
        var value = exists ? chunks[chunk].remove(at: index).value : nil
        change(&value)
        if let value { chunks[chunk].insert((key, value), at: index) }
        count += chunks[chunk].count
        balance(chunk)
    }

    private mutating func balance(_ chunk: Int) {
        let size = chunks[chunk].count
        let half = Self.chunkLimit / 2
        if size > Self.chunkLimit {
            chunks.replaceSubrange(chunk...chunk, with: [Array(chunks[chunk][..<half]), Array(chunks[chunk][half...])])
        } else if size == 0 {
            chunks.remove(at: chunk)
        } else if chunk > 0, chunks[chunk - 1].count + size < half {
            let rest = chunks.remove(at: chunk)
            chunks[chunk - 1] += rest
        }
    }

    private func position(where isInRange: (Key) -> Bool) -> (chunk: Int, index: Int) {
        let chunk = chunks.firstSortedIndex { isInRange($0[$0.count - 1].key) }
        return (chunk, chunk < chunks.count ? chunks[chunk].firstSortedIndex { isInRange($0.key) } : 0)
    }

    /// The entries from the first key that satisfies `isInRange`; all later keys must satisfy it too.
    package func entries(from isInRange: (Key) -> Bool) -> Iterator {
        let (chunk, index) = position(where: isInRange)
        return Iterator(chunks: chunks, chunk: chunk, index: index)
    }

    /// The entries before the first key that satisfies `isInRange`, in descending order.
    func reversed(before isInRange: (Key) -> Bool) -> some Sequence<Entry> {
        let (chunk, index) = position(where: isInRange)
        let parts = chunks[..<chunk].map { $0[...] } + chunks[chunk...].prefix(1).map { $0[..<index] }
        return parts.reversed().lazy.flatMap { $0.reversed() }
    }

    /// The keys that only one map has, or whose values differ; chunks that both maps still share are skipped.
    package func keys(differingFrom other: Self, isSame: (Value, Value) -> Bool) -> [Key] {
        var left = makeIterator()
        var right = other.makeIterator()
        var keys: [Key] = []
        while left.chunk < chunks.count, right.chunk < other.chunks.count {
            if left.index == 0, right.index == 0, Self.isShared(chunks[left.chunk], other.chunks[right.chunk]) {
                left.chunk += 1
                right.chunk += 1
                continue
            }
            let leftEntry = chunks[left.chunk][left.index]
            let rightEntry = other.chunks[right.chunk][right.index]
            if leftEntry.key == rightEntry.key {
                if !isSame(leftEntry.value, rightEntry.value) { keys.append(leftEntry.key) }
                left.advance()
                right.advance()
            } else if leftEntry.key < rightEntry.key {
                keys.append(leftEntry.key)
                left.advance()
            } else {
                keys.append(rightEntry.key)
                right.advance()
            }
        }
        return keys + left.map(\.key) + right.map(\.key)
    }

    private static func isShared(_ left: [Entry], _ right: [Entry]) -> Bool { left.span.isIdentical(to: right.span) }
}

extension SortedMap: Sequence {
    /// Iterates over a snapshot of the map.
    package struct Iterator: IteratorProtocol, Sequence, Sendable {
        fileprivate let chunks: [[Entry]]
        fileprivate var chunk = 0
        fileprivate var index = 0

        package mutating func next() -> Entry? {
            guard chunk < chunks.count else { return nil }
            defer { advance() }
            return chunks[chunk][index]
        }

        fileprivate mutating func advance() {
            index += 1
            if index == chunks[chunk].count {
                chunk += 1
                index = 0
            }
        }
    }

    package func makeIterator() -> Iterator { Iterator(chunks: chunks) }
}

extension SortedMap: Equatable where Value: Equatable {
    package static func == (left: Self, right: Self) -> Bool {
        left.count == right.count && left.keys(differingFrom: right, isSame: ==).isEmpty
    }
}
