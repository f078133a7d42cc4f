import ClusterFile
import ClusterModel
import ClusterSetup
import Reports

extension Presentation {
    /// The numbered stages, the costs and the notes of a plan.
    func clusterPlan(_ plan: SetupPlan, of file: ClusterFile) -> [String] {
        var lines = [
            "Cluster \(file.name): \(count(file.sites.count, "site")), \(count(file.nodes.count, "node"))", "",
        ]
        let width = String(plan.stages.count).count + 1
        for (index, stage) in plan.stages.enumerated() {
            for (position, step) in stage.enumerated() {
                let number = position == 0 ? "\(index + 1)." : ""
                lines.append(String(repeating: " ", count: width - number.count) + "\(number) \(oneLine(step.summary))")
            }
        }
        let costs = CostEstimate(file)
        if !costs.items.isEmpty { lines += [""] + costLines(costs, currency: printable(file.currency)) }
        return lines + (plan.notes.isEmpty ? [] : [""]) + plan.notes.map { "note: \(oneLine($0))" }
    }

    private func costLines(_ costs: CostEstimate, currency: String) -> [String] {
        func money(_ range: ClosedRange<Double>) -> String {
            let (least, most) = (range.lowerBound.text(decimals: 2), range.upperBound.text(decimals: 2))
            return (least == most ? least : "\(least) to \(most)") + (currency.isEmpty ? "" : " \(currency)")
        }
        var table = Table(columns: ["NAME", "SITE", "MACHINES", "EACH PER HOUR", "PER MONTH"].map { .init(title: $0) })
        table.rows = costs.items.map { item in
            let (least, most) = (item.machines.lowerBound, item.machines.upperBound)
            let amounts = item.price.map { [money($0...$0), money(item.month)] } ?? ["no price", "-"]
            return ([item.name, item.site, least == most ? "\(least)" : "\(least) to \(most)"] + amounts).map {
                .init($0)
            }
        }
        let unpriced = costs.items.filter { $0.price == nil }.map(\.name)
        guard unpriced.count < costs.items.count else { return table.lines(self) }
        let omitted = (unpriced.isEmpty ? "" : "\(abbreviatedList(unpriced)), ") + "disks, addresses and traffic"
        return table.lines(self) + [
            "", "Cost: \(money(costs.hour)) per hour, \(money(costs.month)) per month, without \(omitted).",
        ]
    }
}

/// A plan as one line of JSON.
func planJSON(_ plan: SetupPlan, of file: ClusterFile) -> String {
    func list(_ items: [String]) -> String { "[\(items.joined(separator: ","))]" }
    func object(_ pairs: KeyValuePairs<String, String>) -> String {
        "{\(pairs.map { "\(jsonString($0.key)):\($0.value)" }.joined(separator: ","))}"
    }
    let costs = CostEstimate(file).items.map { item in
        object([
            "name": jsonString(item.name), "site": jsonString(item.site),
            "minimumMachines": "\(item.machines.lowerBound)", "maximumMachines": "\(item.machines.upperBound)",
            "price": item.price.map { "\($0)" } ?? "null",
            "minimumPerMonth": item.price == nil ? "null" : item.month.lowerBound.text(decimals: 2),
            "maximumPerMonth": item.price == nil ? "null" : item.month.upperBound.text(decimals: 2),
        ])
    }
    return object([
        "cluster": jsonString(file.name.rawValue),
        "stages": list(plan.stages.map { list($0.map { jsonString($0.summary) }) }),
        "costs": list(costs), "currency": jsonString(file.currency), "notes": list(plan.notes.map { jsonString($0) }),
    ])
}
