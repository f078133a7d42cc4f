/// Real programs report their progress, and are told what they have used.
struct ProgressAndUsage: ProgramScenario {
    static let name = "ProgressAndUsage"
    static let promise =
        "progress is read from output, tqdm's bars and files that the job may read, and an ended job says what it used"
    static let module = "progress"
    static let isLong = true
}
