import JobModel

// The history of a stack, and what its members record of it.
extension JobEvent {
    static func stackVersionAdded(_ version: StackStatus.Version) -> Self {
        let cause = version.cause == .restarted ? "is a restart by" : "was applied by"
        let sentence = "Version \(version.number) \(cause) \(version.by)."
        return Self(.admitted, code: "versionAdded", user: version.by, sentence, ["version": Double(version.number)])
    }

    static func stackPartChanged(_ part: StackStatus.Part) -> Self {
        let subject = "\(part.isStep ? "Step" : "Service") '\(part.name)'"
        if let failure = part.failure {
            return Self(.warned, code: "updateFailed", "\(subject) has failed. \(failure)")
        }
        let isDone = part.phase == .done
        let what =
            part.version.map { isDone ? "is at its version \($0)" : "is being updated to its version \($0)" }
            ?? (isDone ? "is done" : "may start")
        return Self(.admitted, code: "stackProgressed", "\(subject) \(what).")
    }

    static func stackScaled(_ factor: Int, by user: UserID) -> Self {
        let sentence = "\(user) scaled the services to \(factor) times the instances of their files."
        return Self(.admitted, code: "stackScaled", user: user, sentence, ["factor": Double(factor)])
    }

    static func awaitsStack(_ name: String, after others: [String]) -> Self {
        let list = others.map { "'\($0)'" }.joined(separator: ", ")
        return Self(.queued, reason: Reason(.dependency), "Waits for \(list) of stack '\(name)'.")
    }

    static func turnInStack(version: Int) -> Self {
        let sentence = "Its stack begins the update to version \(version)."
        return Self(.admitted, code: "stackProgressed", sentence, ["version": Double(version)])
    }
}
