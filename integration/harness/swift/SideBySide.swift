import Glibc
import LinuxSystem

/// Runs scenarios in processes of their own, several at a time: most of what a cluster's scenario does is to wait.
///
/// All that a scenario makes on the machine has the number of its process in its name, so none is in the way of
/// another.
struct SideBySide {
    /// What each process is told beside its scenario.
    let words: [String]
    /// How many may run at a time.
    let width: Int
    /// Names the scenarios that have passed, so that an interrupted run can go on.
    let passedFile: String?

    /// Runs them all, those alone that need the whole machine, and those alone once more that ran out of time; prints
    /// what each said when it is over.
    func run(_ chosen: [any Scenario.Type]) async -> Tally {
        var passed =
            (try? passedFile.map { try FileSystem.readText($0) })?.split(separator: "\n").map(String.init) ?? []
        let scenarios = chosen.filter { !passed.contains($0.name) }
        if scenarios.count < chosen.count { say("\(chosen.count - scenarios.count) passed earlier\n") }
        var tally = Tally()
        // Compiled once for all. Where that fails, each scenario tries for itself and says why.
        let common = Self.commonRun(of: getpid())
        if (try? await common.makeRootFolder()) == nil { try? FileSystem.removeAll(common.folder) }
        defer { try? FileSystem.removeAll(common.folder) }
        func note(_ run: Finished) {
            tally.add(run.name, run.verdict, output: run.output)
            guard run.verdict == .kept, let passedFile else { return }
            passed.append(run.name)
            do { try FileSystem.writeAtomically(passed.joined(separator: "\n"), to: passedFile) } catch {
                say("    the pass was not recorded: \(error)\n")
            }
        }
        for scenario in scenarios where scenario.needsWholeMachine { note(await run(scenario.name)) }
        // The later ones of the list take longer, and whoever begins a long one last waits for it alone.
        var waiting = scenarios.filter { !$0.needsWholeMachine }.map { $0.name }.reversed()[...]
        await withTaskGroup(of: Finished.self) { group in
            for _ in 0..<width {
                if let next = waiting.popFirst() { group.addTask { await run(next) } }
            }
            while let finished = await group.next() {
                note(finished)
                if let next = waiting.popFirst() { group.addTask { await run(next) } }
            }
        }
        for name in tally.again { note(await run(name, isSecond: true)) }
        return tally
    }

    /// Holds what the scenarios of a process share.
    static func commonRun(of maker: Int32) -> ScenarioRun {
        ScenarioRun(options: ScenarioOptions(), name: "workloads", maker: maker)
    }

    private struct Finished: Sendable {
        var name: String
        var verdict: Verdict
        var output: String
    }

    /// Runs one; its output stays in its file unless it passed at once.
    private func run(_ name: String, isSecond: Bool = false) async -> Finished {
        let path = "/tmp/godwit-scenario-\(getpid())-\(name)\(isSecond ? "-alone" : "").log"
        do {
            let log = try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_TRUNC)
            let niceness = scenarios.contains { $0.name == name && $0.isUrgent } ? "-10" : "0"
            let arguments = ["run", "--within", String(getpid())] + words + [name]
            let pid = try ProcessRunner.spawn(
                ProgramCommand("nice", ["-n", niceness, ownProgram] + arguments),
                standardOutput: log.rawValue,
                standardError: log.rawValue
            )
            var status: Int32 = 0
            while unsafe waitpid(pid, &status, WNOHANG) == 0 { try await Task.sleep(for: .milliseconds(100)) }
            let verdict = Verdict(status: status)
            if isSecond { say("--- \(name) ran out of time and runs again, alone\n") }
            say(try FileSystem.readText(path, limit: 64 << 20))
            if verdict == .kept, !isSecond { try FileSystem.removeAll(path) }
            // A scenario that failed has said so; one whose process died has not.
            if status & 0x7f != 0 { say("    FAILED: \(name) was ended by signal \(status & 0x7f)\n") }
            return Finished(name: name, verdict: verdict, output: path)
        } catch {
            say("    FAILED: \(name) could not be run: \(error)\n")
            return Finished(name: name, verdict: .broken, output: path)
        }
    }

    /// Ends this process as soon as the one that started it is gone.
    static func endWith(parent: Int32) {
        Task {
            while getppid() == parent { try? await Task.sleep(for: .seconds(1)) }
            exit(1)
        }
    }
}
