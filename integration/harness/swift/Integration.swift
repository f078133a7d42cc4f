import ClusterModel
import FoundationEssentials
import Glibc
import LinuxSystem

// Runs Godwit for real: agents as processes, runc, CRIU and cgroups, and the faults that they must stand.

let usage = """
    Usage: integration list [SCENARIO ...]
           integration run (--all | --short | SCENARIO ...) [--at-once N] [--seed N] [--kills N]
                           [--moves N] [--storm SECONDS] [--before FOLDER] [--keep]
                           [--programs FOLDER] [--resume FILE]
           integration (hollow | submit) JSON

    Runs scenarios against real agents, containers and checkpoints; must run as root.
    `list` prints what each scenario promises, and the Python checks of those that are named.
    GODWIT_CHECKS="canary routes" runs only some of those checks, after `reachable`.
    GODWIT_VIEWS=1 gives every agent but the first `voter: never`, and so a view.
    `hollow` runs hollow workers and `submit` submits many jobs, for scenarios/python/scale.

      --all              every scenario but the benchmarks
      --short            those that are not long
      --at-once N        how many run at a time; those that measure the machine run alone
                         (default 1)
      --within PID       ends with this process: how several are started, each in its own
      --seed N           repeats a run's random choices; printed at the start (default: from the clock)
      --kills N          how often KillNine kills the agent (default 200)
      --moves N          how often NetworkedContainers moves its container, with agents killed
                         in half as many more, and during how many moves
                         MigrationUnderFaults kills agents (default 4)
      --storm SECONDS    how long EverythingAtOnce goes on (default 45)
      --before FOLDER    programs of an earlier release, from which RollingUpgrade upgrades
                         (without them it only restarts those of --programs)
      --whole-traces     QueueTraces replays all jobs, in about seven minutes
      --resume FILE      of several, skips those that FILE names, and adds those that pass
      --keep             keeps the folders of scenarios that passed, too
      --programs FOLDER  where godwitd, godwit, godwit-web, godwit-shim and godwit-init are
                         (default: beside this program)

    Of several, one that ran out of time is run once more at the end, alone. When it passes
    then, it counts as passed, and the summary calls it shaky and names both outputs.

    Exit status: 0 all passed; 1 one failed; 2 wrong arguments; 3 the only one ran out of time.

    """

func fail(_ message: String) -> Never {
    say("integration: \(message)\n\n\(usage)")
    exit(2)
}

/// The command line of the integration program.
@main
enum Integration {
    static func main() async {
        var options = ScenarioOptions()
        var chosen: [String] = []
        var words = Array(CommandLine.arguments.dropFirst())
        guard let verb = words.first else { fail("say what to do") }
        words.removeFirst()
        if verb == "list" {
            do { try await list(words) } catch { fail("\(error)") }
            exit(0)
        }
        if verb == "--help" || verb == "-h" {
            say(usage)
            exit(0)
        }
        if verb == "hollow" || verb == "submit" { await runTool(verb, settings: Data(words.joined().utf8)) }
        guard verb == "run" else { fail("there is no command '\(verb)'") }
        var wantsAll = false
        var width = 1
        var passedFile: String?
        var parent: Int32?
        // What the processes of scenarios that run at the same time are told, too.
        var shared: [String] = []
        func value(of option: String) -> String {
            guard !words.isEmpty else { fail("\(option) needs a value") }
            return words.removeFirst()
        }
        while !words.isEmpty {
            let before = words
            let word = words.removeFirst()
            switch word {
            case "--all": wantsAll = true
            case "--short": chosen += scenarios.filter { !$0.isLong && !$0.isBenchmark }.map { $0.name }
            case "--at-once":
                guard let count = Int(value(of: word)), count > 0 else { fail("--at-once needs a number") }
                width = count
            case "--within":
                guard let pid = Int32(value(of: word)) else { fail("--within needs a process") }
                (parent, options.sharedRoot) = (pid, SideBySide.commonRun(of: pid).folder + "/root")
            case "--whole-traces": options.replaysWholeTraces = true
            case "--keep": options.keepsFolders = true
            case "--seed":
                guard let seed = UInt64(value(of: word)) else { fail("--seed needs a number") }
                options.seed = seed
            case "--kills":
                guard let kills = Int(value(of: word)), kills > 0 else { fail("--kills needs a number") }
                options.killCount = kills
            case "--moves":
                guard let moves = Int(value(of: word)), moves > 0 else { fail("--moves needs a number") }
                options.moveCount = moves
            case "--storm":
                guard let seconds = Int(value(of: word)), seconds > 0 else { fail("--storm needs a number of seconds") }
                options.stormLength = .seconds(seconds)
            case "--resume": passedFile = value(of: word)
            case "--before": options.programsBefore = value(of: word)
            case "--programs": options.programsFolder = value(of: word)
            case "--help", "-h":
                say(usage)
                exit(0)
            default:
                guard scenarios.contains(where: { $0.name == word }) else {
                    fail("there is no scenario or option '\(word)'")
                }
                chosen.append(word)
            }
            if ["--whole-traces", "--keep", "--kills", "--moves", "--storm", "--before", "--programs"].contains(word) {
                shared += before.prefix(before.count - words.count)
            }
        }
        guard wantsAll || !chosen.isEmpty else { fail("name a scenario, --short or --all") }
        guard geteuid() == 0 else { fail("containers need root") }

        do { try ScenarioRun.markAtWork() } catch { fail("\(error)") }
        if let parent { SideBySide.endWith(parent: parent) }
        let selected = scenarios.filter { wantsAll && !$0.isBenchmark || chosen.contains($0.name) }
        if selected.count == 1 { leaveNetworkOfMachine() }
        await ScenarioRun.removeLeftovers()
        if parent == nil { say("seed \(options.seed)\n") }
        if selected.count == 1 { exit(await run(selected[0], options).rawValue) }
        let runner = SideBySide(words: ["--seed", String(options.seed)] + shared, width: width, passedFile: passedFile)
        let tally = await runner.run(selected)
        say(tally.summary)
        exit(tally.failures == 0 ? 0 : 1)
    }

    private static func runTool(_ verb: String, settings: Data) async -> Never {
        do {
            if verb == "hollow" {
                try await HollowFleet(JSONDecoder().decode(HollowFleet.Settings.self, from: settings)).run()
            } else {
                try await JSONDecoder().decode(SubmissionLoad.self, from: settings).run()
            }
        } catch {
            say("integration \(verb): \(error)\n")
            exit(1)
        }
        exit(0)
    }

    /// Begins this program anew in an empty network namespace, unless it has done so.
    private static func leaveNetworkOfMachine() {
        guard ProcessRunner.environmentVariable("GODWIT_OWN_NETWORK") == nil else { return }
        let words = ["env", "GODWIT_OWN_NETWORK=1", "unshare", "--net", ownProgram] + CommandLine.arguments.dropFirst()
        unsafe execvp("env", words.map { unsafe strdup($0) } + [nil])
    }

    private static func list(_ names: [String]) async throws {
        for name in names where !scenarios.contains(where: { $0.name == name }) {
            fail("there is no scenario '\(name)'")
        }
        for scenario in scenarios where names.isEmpty || names.contains(scenario.name) {
            let marks = [
                ("long", scenario.isLong), ("benchmark", scenario.isBenchmark), ("alone", scenario.needsWholeMachine),
            ]
            let kind = marks.filter(\.1).map(\.0).joined(separator: ", ")
            say("\(scenario.name)\(kind.isEmpty ? "" : " (\(kind))"): \(scenario.promise)\n")
            guard !names.isEmpty, let python = scenario as? any PythonScenario.Type else { continue }
            let result = try await ProcessRunner.run(ProgramCommand("env", python.command), timeout: .seconds(60))
            say(result.outputText + result.errorText + "\n")
        }
    }

    /// The CPU time of this process and its ended children, which leaves out containers and other orphans.
    private static var cpuTime: Duration {
        var ticks = tms()
        unsafe times(&ticks)
        return .seconds(ticks.tms_utime + ticks.tms_stime + ticks.tms_cutime + ticks.tms_cstime)
            / sysconf(Int32(_SC_CLK_TCK))
    }

    /// Runs a scenario in this process.
    private static func run(_ scenario: any Scenario.Type, _ options: ScenarioOptions) async -> Verdict {
        let began = ContinuousClock.now
        say("--- \(scenario.name): \(scenario.promise)\n")
        var run = ScenarioRun(options: options, name: scenario.name, setup: scenario.setup)
        if run.setup.isUpgrade, let release = try? await run.godwit("--version", of: options.programsBefore).text,
            ["0.1.0", "0.4.0"].contains(release)
        {
            run = ScenarioRun(options: options, name: scenario.name, setup: .oldest)
        }
        let outcome = await run.run(scenario.init())
        let took = began.duration(to: .now).text
        let end =
            switch outcome.verdict {
            case .kept: "passed in \(took), with \(cpuTime.text) of CPU time"
            case .late: "OUT OF TIME after \(took): \(outcome.reason)"
            case .broken: "FAILED after \(took): \(outcome.reason)"
            }
        say("    \(end)\n")
        if outcome.verdict != .kept { say("    seed \(options.seed), folder \(run.folder)\n") }
        return outcome.verdict
    }
}
