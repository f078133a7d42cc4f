/// Caches a value that is computed from a list, until the list changes.
///
/// Arrays that share their storage compare equal in constant time, so checking an unchanged list of a thousand nodes is
/// as cheap as checking three.
package struct Memoized<Element: Equatable & Sendable, Value: Sendable>: Sendable {
    private var cached: (list: [Element], value: Value)?

    package init() {}

    /// The cached or newly computed value; `derive` must depend only on the list.
    package mutating func value(of list: [Element], _ derive: ([Element]) -> Value) -> Value {
        let value = if let cached, cached.list == list { cached.value } else { derive(list) }
        // Store the new list even if it equals the old one. The next call will likely pass an array that shares its
        // storage, which makes the comparison take constant time.
        cached = (list, value)
        return value
    }
}
