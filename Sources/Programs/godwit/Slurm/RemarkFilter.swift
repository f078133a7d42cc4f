import ForeignJobs

/// Selects the remarks that `sbatch` prints, each once although a retried submission reports it again.
struct RemarkFilter {
    private let isVerbose: Bool
    private var seen: Set<String> = []

    init(isVerbose: Bool) { self.isVerbose = isVerbose }

    mutating func select(_ remarks: [Remark]) -> [Remark] {
        remarks.filter { (isVerbose || $0.difference != nil) && seen.insert("\($0.line) \($0.text)").inserted }
    }
}
