import JobModel
import ClusterSim
import FoundationEssentials

/// Writes an SVG chart of the replays to a file.
func writeFigure(of runs: [NamedReport], title: String, to path: String) throws {
    do {
        try Data(ReplayFigure(runs).document(title: title).utf8).write(to: URL(filePath: path))
    } catch {
        throw InputError(
            description: "Cannot write \(escapingControls(path)): check that its folder exists and is writable."
        )
    }
}

/// Jobs and machines over time as SVG: a row for each replay, all on the same scales.
private struct ReplayFigure {
    private typealias Sample = ReplayReport.Sample

    /// A stacked area chart, whose first layer is at the bottom.
    private struct Chart {
        var title: String
        var layers: [(name: String, colour: String, count: (Sample) -> Int)]
    }

    /// The charts, in the Okabe-Ito palette, whose colours remain distinct for colour-blind readers.
    private let charts = [
        Chart(title: "Jobs", layers: [("running", "#0072b2", \.running), ("waiting", "#d55e00", \.waiting)]),
        Chart(
            title: "Machines",
            layers: [
                ("used", "#009e73", \.used), ("idle", "#e69f00", \.idle),
                ("booting or stopping", "#999999", \.changing),
            ]
        ),
    ]
    private let width = 500.0
    private let height = 130.0
    private let margin = 60.0
    private let runs: [NamedReport]
    private let seconds: Double

    init(_ runs: [NamedReport]) {
        self.runs = runs
        seconds = runs.compactMap(\.report.samples.last?.time).reduce(1, max)
    }

    func document(title: String) -> String {
        let right = 2 * (width + margin) + 30
        let bottom = Double(runs.count) * (height + margin) + 70
        var elements = [text(title, x: margin, y: 26, #"font-size="17" font-weight="600""#)]
        for (column, chart) in charts.enumerated() {
            let left = margin + Double(column) * (width + margin)
            elements.append(text(chart.title, x: left, y: 52, #"font-weight="600""#))
            for (index, layer) in chart.layers.enumerated() {
                let x = left + 90 + 90 * Double(index)
                elements.append(#"<rect x="\#(x)" y="42" width="11" height="11" fill="\#(layer.colour)"/>"#)
                elements.append(text(layer.name, x: x + 16, y: 52))
            }
            for (row, run) in runs.enumerated() {
                let top = 90 + Double(row) * (height + margin)
                elements.append(#"<g transform="translate(\#(left) \#(top))">"#)
                if column == 0 { elements.append(text(run.name, x: 0, y: -9, #"font-weight="600""#)) }
                elements += draw(chart, run.report.samples) + ["</g>"]
            }
        }
        return """
            <svg xmlns="http://www.w3.org/2000/svg" width="\(right)" height="\(bottom)" viewBox="0 0 \(right) \(bottom)" \
            role="img" font-family="system-ui, DejaVu Sans, sans-serif" font-size="12" fill="#24292f">
            <title>Jobs and machines over time: \(escaped(title))</title>
            <rect width="100%" height="100%" fill="#ffffff"/>
            \(elements.joined(separator: "\n"))
            </svg>

            """
    }

    private func draw(_ chart: Chart, _ samples: [Sample]) -> [String] {
        func sum(_ sample: Sample, _ layers: Int) -> Int {
            chart.layers.prefix(layers).reduce(0) { $0 + $1.count(sample) }
        }
        let maximumCount = Double(runs.flatMap(\.report.samples).map { sum($0, .max) }.reduce(1, max))
        func x(_ time: Double) -> Double { width * time / seconds }
        func y(_ count: Double) -> Double { height * (1 - count / maximumCount) }
        var elements: [String] = []
        for count in stride(from: 0, through: maximumCount, by: step(for: maximumCount / 4)) {
            elements.append(##"<path d="M0 \##(y(count).text(decimals: 1))H\##(width)" stroke="#d8dee4"/>"##)
            elements.append(text(count.documentText, x: -6, y: y(count) + 4, #"text-anchor="end""#))
        }
        let unit = [(86400.0, "d"), (3600, "h"), (60, "min")].first { seconds >= 3 * $0.0 } ?? (1, "s")
        for tick in stride(from: 0, through: seconds / unit.0, by: step(for: seconds / unit.0 / 8)) {
            let label = "\(tick.documentText) \(unit.1)"
            elements.append(text(label, x: x(tick * unit.0), y: height + 16, #"text-anchor="middle""#))
        }
        for (index, layer) in chart.layers.enumerated().reversed() {
            let steps = samples.map {
                "H\(x($0.time).text(decimals: 1))V\(y(Double(sum($0, index + 1))).text(decimals: 1))"
            }
            elements.append(
                #"<path d="M0 \#(height)\#(steps.joined())H\#(width)V\#(height)Z" fill="\#(layer.colour)"/>"#
            )
        }
        return elements
    }

    /// The smallest of 1, 2, 5, 10, 20 and so on that is at least `minimum`.
    private func step(for minimum: Double) -> Double {
        var power = 1.0
        while 5 * power < minimum { power *= 10 }
        return [power, 2 * power].first { $0 >= minimum } ?? 5 * power
    }

    private func text(_ text: String, x: Double, y: Double, _ attributes: String = "") -> String {
        #"<text x="\#(x.text(decimals: 1))" y="\#(y.text(decimals: 1))" \#(attributes)>\#(escaped(text))</text>"#
    }

    private func escaped(_ text: String) -> String {
        escapingControls(text).unicodeScalars.map { ["&": "&amp;", "<": "&lt;", ">": "&gt;"][$0] ?? String($0) }
            .joined()
    }
}
