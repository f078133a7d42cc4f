import ClusterModel
import Glibc

// Runs Godwit for real: agents as processes, runc, CRIU and cgroups, and the faults that they must stand.
//
// integration list | run [--all | --short] [--at-once N] [--seed N] [--kills N] [--moves N] [--storm SECONDS]
//                               [--before FOLDER] [--keep] [--programs FOLDER] [SCENARIO ...]

let scenarios: [any Scenario.Type] = [
    DeadlineBesideNeighbours.self, CheckpointKillRestore.self, EveryEndHasASentence.self, ResizeWithoutRestart.self,
    RunsAsItsUser.self, SubmitIsNotRoot.self, LogsAreKept.self, RestartOfTheAgent.self, CrashOfTheMachine.self,
    DamagedCheckpoint.self, FilesAcrossSites.self,
    WhoMayDoWhat.self, Shares.self, FullDisk.self, RestartAmongOthers.self, Forwarding.self, SecondSite.self,
    GatewaysInTurn.self,
    SiteCutOff.self, PathsBetweenSites.self, DeadlineAcrossSites.self, ManyNodes.self,
    ClusterLife.self, ClusterRests.self,
    TrustAtStart.self, Invitations.self, Workflows.self, Schedules.self, SecretsAreSealed.self, ManyJobs.self,
    NetworkOfASite.self, AddressMoves.self,
    CheckpointOutlivesNode.self, Migration.self, NetworkedContainers.self, DeadlinesAreSaved.self,
    MigrationUnderFaults.self, KillNine.self, Partitions.self,
    QueueOrder.self, QueueTraces.self, MachinesComeAndGo.self, ProvidersFail.self, RollingUpgrade.self,
    EverythingAtOnce.self, LeastRights.self, Scrape.self, RulesNamesGuests.self, OtherSystemsFiles.self,
    DayCommands.self,
    FilesInAndOut.self, RegistryRequests.self, TrustedImages.self, PrivateWork.self, MachineShutdown.self,
    LeaseLoss.self,
    AuditAndUsage.self, RecordBenchmark.self, TriggerFolders.self, TriggerServers.self,
    BackupAndRestore.self, LogsAcrossRestart.self, GatewayInterfaces.self,
    GangLaunches.self, GangFeatures.self, GangExamples.self, GangLaunchBenchmark.self,
    GangIsOneJob.self, GangCombinations.self, GangSites.self, GangAutoscaling.self,
    GangFaults.self, GangManyFaults.self, GangCheckpoints.self,
    DataStaysAtSite.self,
    SmallTasks.self, SmallTaskFaults.self,
    DatasetAccess.self, DatasetProvenance.self, LineageBenchmark.self,
    GPULimitsAndHealth.self, GPUSharing.self, GPUWorkloads.self, GPUCheckpoints.self, GPUMigrationCrashes.self,
    Volumes.self, WebData.self, RecoveredFiles.self, RecoveredPrograms.self, TrackingBenchmark.self,
    FunctionFolders.self, FunctionsOfOSCAR.self, FunctionBurst.self, DatasetContent.self, DatasetBenchmark.self,
    FunctionRestarts.self, FunctionSites.self, FunctionAutoscaling.self,
    Workspaces.self, WorkspacePrograms.self, WorkspaceBenchmark.self,
    ServiceUpdates.self, ServiceFailures.self, ServiceFeatures.self, ServiceScaling.self,
    ServiceLatency.self, ServiceAutoscaling.self, ServiceBenchmark.self,
    FunctionCalls.self, FunctionModel.self, FunctionBenchmark.self, PageCostBenchmark.self, PageScaleBenchmark.self,
    Isolation.self, IsolatedNetworks.self, IsolatedWork.self, SharedDisk.self, IsolationBenchmark.self,
    SingleSignOn.self, SingleSignOnPage.self, LoginBenchmark.self,
    WebPage.self, WebTabs.self, WebViews.self, WebButtons.self, WebRequests.self, WebSchema.self,
    TESRequests.self, TESEngines.self, SlurmEngines.self, SlurmCommands.self, SlurmCommandFaults.self,
]

let usage = """
    Usage: integration list
           integration run (--all | --short | SCENARIO ...) [--at-once N] [--seed N] [--kills N]
                           [--moves N] [--storm SECONDS] [--before FOLDER] [--keep]
                           [--programs FOLDER]

    Runs scenarios against real agents, containers and checkpoints; must run as root.

      --all              every scenario but the benchmarks
      --short            a short one for every promise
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
            for scenario in scenarios {
                say("\(scenario.name)\(scenario.isLong ? " (long)" : ""): \(scenario.promise)\n")
            }
            exit(0)
        }
        if verb == "--help" || verb == "-h" {
            say(usage)
            exit(0)
        }
        guard verb == "run" else { fail("there is no command '\(verb)'") }
        var wantsAll = false
        var width = 1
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
        if selected.count == 1, selected[0] is any SitesScenario.Type { ThreeSites.leaveNetworkOfMachine() }
        await ScenarioRun.removeLeftovers()
        if parent == nil { say("seed \(options.seed)\n") }
        if selected.count == 1 { exit(await run(selected[0], options).rawValue) }
        let tally = await SideBySide(words: ["--seed", String(options.seed)] + shared, width: width).run(selected)
        say(tally.summary)
        exit(tally.failures == 0 ? 0 : 1)
    }

    /// Runs a scenario in this process.
    private static func run(_ scenario: any Scenario.Type, _ options: ScenarioOptions) async -> Verdict {
        let began = ContinuousClock.now
        say("--- \(scenario.name): \(scenario.promise)\n")
        let run = ScenarioRun(options: options, name: scenario.name)
        let outcome = await run.run(scenario.init())
        let took = began.duration(to: .now).text
        let end =
            switch outcome.verdict {
            case .kept: "passed in \(took)"
            case .late: "OUT OF TIME after \(took): \(outcome.reason)"
            case .broken: "FAILED after \(took): \(outcome.reason)"
            }
        say("    \(end)\n")
        if outcome.verdict != .kept { say("    seed \(options.seed), folder \(run.folder)\n") }
        return outcome.verdict
    }
}
