import JobModel
import Testing

struct ProgressTests {
    private func scanner(_ pattern: String?, total: Double? = nil) throws -> ProgressScanner {
        ProgressScanner(try ProgressFormat(pattern: pattern, total: total))
    }

    private static let reports: [(String?, String, Double?)] = [
        (#"epoch (\d+)/(\d+)"#, "epoch 1/4\nepoch 3/4 loss 0.1\nsaving\n", 0.75),
        (#"epoch (\d+)/(\d+)"#, "epoch 1/4\nepoch 5/4\nepoch 0/0\n", 0.25),
        (#"^([\d.]+)%$"#, "\u{1B}[32m12.5\u{1B}[0m%\r\n", 0.125),
        (#"([\d,]+) of ([\d,]+)"#, "1,000 of 4,000\n", 0.25),
        (#"\b(?:step|Größe).*?(\d{1,3})"#, "Größe: 50\nsubstep 9\n", 0.5),
        (#"(\S+)/(\S+)"#, "nan/1\n1/inf\n-1/2\n", nil),
        (nil, "0.5\n", 0.5), (nil, "25 %\n", 0.25), (nil, "3 / 4\n", 0.75), (nil, "42\n", nil),
        ("tqdm", "\r 25%|██▌       | 750k/3.00M [00:01<00:03, 750kB/s]\n", 0.25),
        ("tqdm", "\r 12% 1/8 [00:01<00:07,  1.00it/s, accuracy=99%]\n", 0.125),
        ("tqdm", "\r17it [00:01, 17.00it/s]\n", nil),
    ]

    @Test(arguments: Self.reports)
    func theLastValidReportCounts(pattern: String?, output: String, fraction: Double?) throws {
        var scanner = try scanner(pattern)
        let found = scanner.scan(Array(output.utf8))
        #expect(found == fraction)
    }

    @Test func aSingleNumberCountsUpToTheTotal() throws {
        var scanner = try scanner(#"frame= *(\d+)"#, total: 800)
        let found = scanner.scan(Array("frame=  200 fps=25\r".utf8))
        #expect(found == 0.25)
    }

    @Test func onlyARedrawnLineCountsBeforeItsEnd() throws {
        var scanner = try scanner(#"(\d+)/(\d+)"#)
        _ = scanner.scan(Array("start\n1/1".utf8))
        #expect(scanner.unfinishedFraction == nil)
        let found = scanner.scan(Array("0\r2/10".utf8))
        #expect(found == 0.1)
        #expect(scanner.unfinishedFraction == 0.2)
    }

    @Test(arguments: [2, 4], [false, true])
    func innerBarsAreIgnored(innerTotal: Int, areLeft: Bool) throws {
        func bar(_ done: Int, _ total: Int) -> String {
            "\r\(100 * done / total)%|#  | \(done)/\(total) [00:00<?, ?it/s]"
        }
        var output = ""
        for step in 0..<4 {
            output += bar(step, 4)
            for done in 0..<innerTotal { output += "\n\(bar(done, innerTotal))\u{1B}[A" }
            output += areLeft ? "\(bar(innerTotal, innerTotal))\n" : "\n\r    \u{1B}[A"
        }
        output += bar(4, 4) + "\n"
        var scanner = try scanner("tqdm")
        let fractions = output.utf8.compactMap { scanner.scan([$0]) }
        #expect(fractions == [0, 0.25, 0.5, 0.75, 1])
    }

    @Test(arguments: ["(a+)+b", "(a|aa)*b", "(a*)*b", "(.*).*.*.*b"])
    func aSearchIsLinearInTheText(pattern: String) throws {
        var budget = 50 * 1000
        let groups = try BoundedRegex(pattern).groups(
            in: Array(repeating: UInt8(ascii: "a"), count: 1000),
            budget: &budget
        )
        #expect(groups == nil)
        #expect(budget > 0)
    }

    @Test func aSearchStopsAtItsBudget() throws {
        var budget = 5
        let groups = try BoundedRegex("(b)").groups(in: Array("aaaaaaaab".utf8), budget: &budget)
        #expect(groups == nil)
    }

    @Test(arguments: [
        "", "(a", "(a))", "([a)", "(*)", "(a)\\1", "(?=a)(b)", "(a){3,2}", "([9-0])", "(a)(b)(c)", "(a{100}){100}",
        "(a)\\",
    ])
    func aBadPatternIsRefused(pattern: String) {
        #expect(throws: PatternError.self) { try ProgressFormat(pattern: pattern) }
    }

    @Test func aLowerFractionCountsAnew() {
        func point(_ fraction: Double, _ seconds: Int) -> ReportedProgress.Point {
            .init(fraction: fraction, cpuTime: .seconds(seconds), runTime: .seconds(seconds))
        }
        let progress = ReportedProgress(point(0.1, 5)).adding(point(0.5, 9)).adding(point(0.5, 20))
        #expect(progress == ReportedProgress(first: point(0.1, 5), latest: point(0.5, 9)))
        #expect(progress.adding(point(0.2, 30)) == ReportedProgress(point(0.2, 30)))
    }

    @Test func suggestionsHaveAMarginAndLeaveOutWhatIsUnknown() {
        var peak = PeakUsage(memory: .mebibytes(70), vcpus: 2.05)
        #expect(ResourceSuggestion(peak: peak, cpuTime: .seconds(8)).text == "cpus: 2, memory: 96MiB, cpuTime: 9s")
        peak.isCPULimited = true
        peak.memory = .gibibytes(10)
        #expect(ResourceSuggestion(peak: peak, cpuTime: nil).text == "memory: 13GiB")
    }
}
