/// What follows from a list that seldom changes, computed again only when it has.
///
/// Arrays that share their storage are found equal at once, so a regular look at the nodes of an unchanged state costs
/// as much among a thousand as among three.
package struct Derived<Element: Equatable & Sendable, Value: Sendable>: Sendable {
    private var known: (list: [Element], value: Value)?

    package init() {}

    /// What `derive` makes of the list; it must depend on nothing else that changes.
    package mutating func value(of list: [Element], _ derive: ([Element]) -> Value) -> Value {
        let value = if let known, known.list == list { known.value } else { derive(list) }
        // Also an equal list is kept: it is the one that comes next time.
        known = (list, value)
        return value
    }
}
