import JobModel

/// An ordered map that is cheap to change after it was copied.
///
/// Every reader of the state holds a copy while the next command is applied, so a dictionary would be copied whole on
/// each write. This map is a B+ tree, and a write copies only the nodes on the path to its entry.
package struct SortedMap<Key: Comparable & Sendable, Value: Sendable>: Sendable {
    /// A key with its value.
    package typealias Entry = (key: Key, value: Value)
    /// A subtree with its greatest key.
    fileprivate typealias Child = (key: Key, value: Node)

    private var root = Node()
    /// How many keys have a value.
    package private(set) var count = 0

    package init() {}

    /// Whether the map has no entries.
    package var isEmpty: Bool { count == 0 }

    /// The value of the greatest key.
    var lastValue: Value? { root.lastValue }

    /// The value of a key; nil removes it.
    package subscript(key: Key) -> Value? {
        get { root.value(of: key) }
        set { update(key) { $0 = newValue } }
    }

    /// Changes, adds or removes a value in place.
    package mutating func update(_ key: Key, _ change: (inout Value?) -> Void) {
        count += root.update(key, change)
        if root.size > Node.sizeLimit { root = Node(children: root.halves) }
        while root.children.count == 1 { root = root.children[0].value }
    }

    /// The entries from the first key that satisfies `isInRange`; all later keys must satisfy it too.
    package func entries(from isInRange: (Key) -> Bool) -> Iterator { Iterator(root, at: isInRange, step: 1) }

    /// The entries before the first key that satisfies `isInRange`, in descending order.
    package func reversed(before isInRange: (Key) -> Bool) -> Iterator { Iterator(root, at: isInRange, step: -1) }

    /// The keys that only one map has, or whose values differ; subtrees that both maps still share are skipped.
    package func keys(differingFrom other: Self, isSame: (Value, Value) -> Bool) -> [Key] {
        guard !root.isShared(with: other.root) else { return [] }
        let height = Swift.min(root.height, other.root.height)
        var left = root.descendants(atHeight: height)
        var right = other.root.descendants(atHeight: height)
        for _ in 0..<height {
            let leftChildren = exchange(&left, with: []).flatMap { $0.children }
            let rightChildren = exchange(&right, with: []).flatMap { $0.children }
            Self.join(leftChildren, rightChildren) { _, leftNode, rightNode in
                if let leftNode, let rightNode, leftNode.isShared(with: rightNode) { return }
                if let leftNode { left.append(leftNode) }
                if let rightNode { right.append(rightNode) }
            }
        }
        var keys: [Key] = []
        Self.join(left.flatMap { $0.entries }, right.flatMap { $0.entries }) { key, leftValue, rightValue in
            if let leftValue, let rightValue, isSame(leftValue, rightValue) { return }
            keys.append(key)
        }
        return keys
    }

    /// Visits the keys of two sorted lists in order, with the value that each list has for the key.
    private static func join<Item>(
        _ left: [(key: Key, value: Item)],
        _ right: [(key: Key, value: Item)],
        visit: (Key, Item?, Item?) -> Void
    ) {
        var leftIndex = 0
        var rightIndex = 0
        while leftIndex < left.count, rightIndex < right.count {
            if left[leftIndex].key == right[rightIndex].key {
                visit(left[leftIndex].key, left[leftIndex].value, right[rightIndex].value)
                leftIndex += 1
                rightIndex += 1
            } else if left[leftIndex].key < right[rightIndex].key {
                visit(left[leftIndex].key, left[leftIndex].value, nil)
                leftIndex += 1
            } else {
                visit(right[rightIndex].key, nil, right[rightIndex].value)
                rightIndex += 1
            }
        }
        for entry in left[leftIndex...] { visit(entry.key, entry.value, nil) }
        for entry in right[rightIndex...] { visit(entry.key, nil, entry.value) }
    }
}

extension SortedMap {
    /// A leaf with entries, or an inner node with children.
    ///
    /// All leaves have the same depth, and only the root may be empty.
    fileprivate struct Node: Sendable {
        static var sizeLimit: Int { 32 }

        var entries: [Entry] = []
        var children: [Child] = []

        var isLeaf: Bool { children.isEmpty }
        var size: Int { entries.count + children.count }
        var height: Int { isLeaf ? 0 : children[0].value.height + 1 }
        var lastValue: Value? { isLeaf ? entries.last?.value : children[size - 1].value.lastValue }
        private var lastKey: Key { isLeaf ? entries[size - 1].key : children[size - 1].key }

        var halves: [Child] {
            [0..<size / 2, size / 2..<size].map { range in
                let half = isLeaf ? Node(entries: Array(entries[range])) : Node(children: Array(children[range]))
                return (half.lastKey, half)
            }
        }

        func descendants(atHeight wanted: Int) -> [Node] {
            height == wanted ? [self] : children.flatMap { $0.value.descendants(atHeight: wanted) }
        }

        func isShared(with other: Node) -> Bool {
            Self.isShared(entries, other.entries) && Self.isShared(children, other.children)
        }

        private static func isShared<Item>(_ left: [Item], _ right: [Item]) -> Bool {
            left.isEmpty ? right.isEmpty : left.span.isIdentical(to: right.span)
        }

        /// The first entry or child with a key in the range; otherwise the end of the entries, or the last child.
        func position(where isInRange: (Key) -> Bool) -> Int {
            guard !isLeaf else { return entries.indices.firstSortedIndex { isInRange(entries[$0].key) } }
            return (0..<children.count - 1).firstSortedIndex { isInRange(children[$0].key) }
        }

        func value(of key: Key) -> Value? {
            let index = position { !($0 < key) }
            guard isLeaf else { return children[index].value.value(of: key) }
            return index < entries.count && entries[index].key == key ? entries[index].value : nil
        }

        /// Returns the change in the number of entries, and leaves it to the caller to balance this node.
        mutating func update(_ key: Key, _ change: (inout Value?) -> Void) -> Int {
            let index = position { !($0 < key) }
            guard isLeaf else {
                let growth = children[index].value.update(key, change)
                if growth != 0 { balance(index) }
                return growth
            }
            let oldCount = entries.count
            // Taking the value out keeps it uniquely referenced, so that changing it does not copy it.
            var value = index < oldCount && entries[index].key == key ? entries.remove(at: index).value : nil
            change(&value)
            if let value { entries.insert((key, value), at: index) }
            return entries.count - oldCount
        }

        private mutating func balance(_ index: Int) {
            let child = children[index].value
            if child.size > Self.sizeLimit {
                children.replaceSubrange(index...index, with: child.halves)
            } else if child.size == 0 {
                children.remove(at: index)
            } else if child.size < Self.sizeLimit / 2, index > 0,
                children[index - 1].value.size + child.size < Self.sizeLimit / 2
            {
                let previous = children[index - 1].value
                let merged = Node(
                    entries: previous.entries + child.entries,
                    children: previous.children + child.children
                )
                children.replaceSubrange(index - 1...index, with: [(child.lastKey, merged)])
            } else {
                children[index].key = child.lastKey
            }
        }
    }
}

extension SortedMap: Sequence {
    /// Iterates over a snapshot of the map.
    package struct Iterator: IteratorProtocol, Sequence, Sendable {
        /// The inner nodes above the current leaf, each with the position of its next child.
        private var path: [(children: [Child], next: Int)] = []
        private var entries: [Entry] = []
        private var index = 0
        /// 1 for ascending order, and -1 for descending order.
        private let step: Int

        fileprivate init(_ root: Node, at isInRange: (Key) -> Bool, step: Int) {
            self.step = step
            descend(from: root) { $0.position(where: isInRange) }
            if step < 0 { index -= 1 }
        }

        package mutating func next() -> Entry? {
            while !entries.indices.contains(index) {
                guard let parent = path.popLast() else { return nil }
                guard parent.children.indices.contains(parent.next) else { continue }
                path.append((parent.children, parent.next + step))
                let isAscending = step > 0
                descend(from: parent.children[parent.next].value) { isAscending ? 0 : $0.size - 1 }
            }
            defer { index += step }
            return entries[index]
        }

        private mutating func descend(from top: Node, at position: (Node) -> Int) {
            var node = top
            while !node.isLeaf {
                let child = position(node)
                path.append((node.children, child + step))
                node = node.children[child].value
            }
            entries = node.entries
            index = position(node)
        }
    }

    package func makeIterator() -> Iterator { entries { _ in true } }
}

extension SortedMap: Equatable where Value: Equatable {
    package static func == (left: Self, right: Self) -> Bool {
        left.count == right.count && left.keys(differingFrom: right, isSame: ==).isEmpty
    }
}
