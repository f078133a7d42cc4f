package import ClusterFile
import ClusterModel

/// What a cluster's machines cost by the prices in its file, when it is idle and when it is full.
package struct CostEstimate: Sendable, Equatable {
    /// A permanent node or a class.
    package struct Item: Sendable, Equatable {
        /// The name of the node or class.
        package let name: String
        /// The name of its site.
        package let site: String
        /// The number of machines that run.
        package let machines: ClosedRange<Int>
        /// The price of one machine for an hour; nil if the file has none.
        package let price: Double?
        /// The cost of a month, within the budgets.
        package let month: ClosedRange<Double>
    }

    /// The hours of an average month.
    package static let hoursPerMonth = 730.0

    /// All classes, and the nodes that are in a cloud or have a price.
    package let items: [Item]

    package init(_ file: ClusterFile) {
        let nodes = file.nodes.filter { $0.ssh == nil || $0.price != nil }.map { node in
            let month = (node.price ?? 0) * Self.hoursPerMonth
            return Item(
                name: node.name.rawValue,
                site: node.site.rawValue,
                machines: 1...1,
                price: node.price,
                month: month...month
            )
        }
        let classes = file.classes.map { entry in
            let one = (entry.price ?? 0) * Self.hoursPerMonth
            let budgets = [entry.monthBudget, entry.dayBudget.map { $0 * Self.hoursPerMonth / 24 }].compactMap(\.self)
            // The minimum runs whatever the budget.
            func cost(of count: Int) -> Double {
                max(one * Double(entry.minimum), budgets.reduce(one * Double(count), min))
            }
            return Item(
                name: entry.name,
                site: entry.site.rawValue,
                machines: entry.idleCount...entry.maximum,
                price: entry.price,
                month: cost(of: entry.idleCount)...cost(of: entry.maximum)
            )
        }
        items = nodes + classes
    }

    /// The cost of an hour.
    package var hour: ClosedRange<Double> {
        let least = items.reduce(0) { $0 + ($1.price ?? 0) * Double($1.machines.lowerBound) }
        return least...items.reduce(0) { $0 + ($1.price ?? 0) * Double($1.machines.upperBound) }
    }

    /// The cost of a month, within the budgets.
    package var month: ClosedRange<Double> {
        items.reduce(0) { $0 + $1.month.lowerBound }...items.reduce(0) { $0 + $1.month.upperBound }
    }
}
