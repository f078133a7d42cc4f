import ClusterModel
import Glibc
import LinuxSystem
import Providers
import Transport

/// A promise of the product, kept on real kernels under the faults that its name says.
protocol Scenario: Sendable {
    init()
    static var name: String { get }
    /// One sentence: what a user may rely on.
    static var promise: String { get }
    /// Whether it measures or uses up what the machine gives, so that nothing else may run meanwhile.
    static var needsWholeMachine: Bool { get }
    /// Whether its agents must answer within tenths of a second, so that they get a processor before those of others.
    static var isUrgent: Bool { get }
    /// Whether it is left to `--all`, because a shorter one tries the same promise or it needs the optimised programs.
    static var isLong: Bool { get }
    /// Whether it only measures, and runs only when it is named.
    static var isBenchmark: Bool { get }
    static var setup: ClusterSetup { get }
    func run(_ run: ScenarioRun) async throws
}

extension Scenario {
    static var needsWholeMachine: Bool { false }
    static var isUrgent: Bool { false }
    static var isLong: Bool { false }
    static var isBenchmark: Bool { false }
    static var setup: ClusterSetup { ClusterSetup() }
}

/// What a run of scenarios is told.
struct ScenarioOptions: Sendable {
    var seed = UInt64(truncatingIfNeeded: MonotonicClock.nanoseconds())
    var killCount = 200
    /// How often NetworkedContainers moves its container, and during how many moves MigrationUnderFaults kills agents.
    var moveCount = 4
    var keepsFolders = false
    var replaysWholeTraces = false
    var programsFolder: String?
    /// Programs of another build, from which RollingUpgrade upgrades.
    var programsBefore: String?
    /// A root file system with the workloads that several scenarios share.
    var sharedRoot: String?
    /// How long EverythingAtOnce goes on.
    var stormLength = Duration.seconds(45)
}

/// Prints at once, whatever comes after.
func say(_ text: String) {
    var bytes = Array(text.utf8)[...]
    while !bytes.isEmpty {
        let count = unsafe bytes.withUnsafeBytes { unsafe write(STDOUT_FILENO, $0.baseAddress, $0.count) }
        guard count > 0 else { return }
        bytes = bytes.dropFirst(count)
    }
}

/// One scenario with a folder of its own; everything that it starts ends with it.
final class ScenarioRun: Sendable {
    /// How it went.
    struct Outcome {
        var verdict: Verdict
        /// Why it failed; empty when it passed.
        var reason = ""
    }

    /// The folder of a provider `local`, within the scenario's.
    static let machines = "/machines"
    /// Marks a folder that may have processes; the clean-up of any other would kill whoever reads its logs.
    private static let running: String = "/.running"

    let options: ScenarioOptions
    let folder: String
    let name: String
    let setup: ClusterSetup

    init(options: ScenarioOptions, name: String, setup: ClusterSetup = ClusterSetup(), maker: Int32 = getpid()) {
        self.setup = setup
        self.options = options
        self.name = name
        folder = "/tmp/godwit-scenario-\(maker)-\(name)"
    }

    /// Random choices of this scenario; the same for the same seed.
    func generator() -> SeededGenerator {
        SeededGenerator(
            seed: options.seed ^ name.utf8.reduce(14_695_981_039_346_656_037) { ($0 ^ UInt64($1)) &* 1_099_511_628_211 }
        )
    }

    func note(_ text: String) { say("    \(text)\n") }

    func run(_ scenario: any Scenario) async -> Outcome {
        do {
            try FileSystem.createFolder(folder, mode: 0o711)
            try FileSystem.replace(folder + Self.running, with: "")
            try await ScenarioNetwork.ip("link set lo up")
            // Jobs leave traces in mounts, which must show the work that a restore repeats.
            if !(scenario is any ProgramScenario) { try FileSystem.replace(folder + "/.godwit-no-rollback", with: "") }
            try await scenario.run(self)
            await removeEverything()
            if !options.keepsFolders {
                // A thread of a killed process still ends the call that it is in, which may make a file.
                try await eventually("the removal of \(folder)") { try FileSystem.removeAll(folder) }
            }
            return Outcome(verdict: .kept)
        } catch {
            await removeEverything()
            let verdict = Verdict(of: error)
            // It ended before it looked at everything; what is wrong is wrong, however busy the machine was.
            if verdict == .late, let wrong = whatIsWrong() {
                return Outcome(verdict: .broken, reason: "\(error); and \(wrong)")
            }
            return Outcome(verdict: verdict, reason: "\(error)")
        }
    }

    /// What no machine is too busy for: a job of which two ran at once, or an agent that crashed; nil when there is
    /// neither.
    private func whatIsWrong() -> String? {
        for job in (try? FileSystem.list(folder + "/jobs")) ?? [] {
            let record = try? WitnessRecord(file: "\(folder)/jobs/\(job)/lives")
            let mayRunTwice = FileSystem.exists("\(folder)/jobs/\(job)/\(WitnessRecord.mayRunTwice)")
            if !mayRunTwice, record?.gaps.contains(where: { $0 <= .zero }) == true { return "\(job) ran twice at once" }
        }
        for agent in (try? FileSystem.list(folder)) ?? [] {
            let log = (try? FileSystem.readText("\(folder)/\(agent)/agent.log", limit: 256 << 20)) ?? ""
            if log.contains("Fatal error: ") || log.contains("Program crashed") { return "the agent \(agent) crashed" }
        }
        return nil
    }

    private func removeEverything() async {
        await AgentProcess.endAll(below: folder)
        try? await LocalProvider(folder: folder + Self.machines).destroyAll()
        await ScenarioNetwork.removeAll(of: getpid())
        try? FileSystem.removeAll(folder + Self.running)
    }

    /// Ends and removes what runs left that were killed; their folders with the logs stay.
    static func removeLeftovers() async {
        var makers = ScenarioNetwork.deadMakers()
        for name in (try? FileSystem.list("/tmp")) ?? [] where name.hasPrefix("godwit-scenario-") {
            let digits = name.dropFirst("godwit-scenario-".count).prefix { $0.isNumber }
            guard let maker = Int32(digits), !isAtWork(maker), FileSystem.exists("/tmp/" + name + running) else {
                continue
            }
            await AgentProcess.endAll(below: "/tmp/" + name, of: maker)
            try? await LocalProvider(folder: "/tmp/" + name + machines).destroyAll()
            try? FileSystem.removeAll("/tmp/" + name + running)
            makers.insert(maker)
        }
        for maker in makers { await ScenarioNetwork.removeAll(of: maker) }
    }

    private static let processName = "integration"

    /// Keeps other runs from killing this one's agents as leftovers, whatever this program's file is called.
    static func markAtWork() throws { try FileSystem.writeValue(processName, to: "/proc/self/comm") }

    /// Whether a process runs scenarios now.
    static func isAtWork(_ pid: Int32) -> Bool {
        (try? FileSystem.readLine("/proc/\(pid)/comm")) == processName
    }

    /// Where the programs are.
    var programs: String {
        options.programsFolder ?? FileSystem.parent(of: ownProgram)
    }

    /// Makes a folder that the user's jobs can write when they mount it.
    func makeUserFolder(_ path: String) throws {
        try FileSystem.createFolder(path)
        let user = setup.unixUser ?? 0
        try expect(unsafe chown(path, user, user) == 0, "\(path) cannot be given to the Unix user \(user)")
    }

    /// An archive of ``makeRootFolder()``; a user's job gets a user namespace with it, which it does not with a folder.
    func makeRoot() async throws -> String { try await pack(makeRootFolder()) }

    /// The archive of a folder; made once.
    func pack(_ root: String) async throws -> String {
        let archive = root + ".tar"
        if !FileSystem.exists(archive) { try await ScenarioNetwork.mustRun("tar", ["-cf", archive, "-C", root, "."]) }
        return archive
    }

    /// A root file system with the workloads, compiled for this machine; made once.
    func makeRootFolder() async throws -> String {
        let root = folder + "/root"
        guard !FileSystem.exists(root) else { return root }
        if let shared = options.sharedRoot, FileSystem.exists(shared) {
            try await ScenarioNetwork.mustRun("cp", ["--archive", shared, root])
            return root
        }
        try FileSystem.createFolder(root)
        for workload in ["counter", "echo", "ends", "locker", "serve", "traveller", "witness"] {
            let result = try await ProcessRunner.run(
                ProgramCommand(
                    "cc",
                    [
                        "-O1", "-static", "-pthread", "-o", "\(root)/\(workload)",
                        "integration/fixtures/workloads/\(workload).c",
                    ]
                ),
                timeout: .seconds(60)
            )
            try expect(
                result.isSuccess,
                "\(workload).c could not be compiled (run from the project's folder): \(result.errorMessage)"
            )
        }
        return root
    }

    /// Asks until the answer is there; every wait has an end.
    ///
    /// A broken promise ends it at once; with any other error it asks again, and the last one is told when the time is
    /// over. What was there before and is not known any more then was lost.
    func eventually<Value>(
        _ what: String,
        within limit: Duration = .seconds(30),
        every pause: Duration = .milliseconds(50),
        _ ask: () async throws -> Value?
    ) async throws -> Value {
        let began = ContinuousClock.now
        var last = "nothing was answered"
        var (wasKnown, isUnknown) = (false, false)
        while ContinuousClock.now < began + limit {
            let asked = ContinuousClock.now
            do {
                if let value = try await ask() { return value }
                (wasKnown, isUnknown) = (true, false)
            } catch let error as Broken { throw error } catch {
                last = "\(error)"
                isUnknown = (error as? RPCFailure)?.code == .notFound
            }
            // A costly question is asked less often, which makes a wait at most a tenth longer.
            let backoff = min(asked.duration(to: .now) * 9, began.duration(to: .now) / 10, .seconds(1))
            try await Task.sleep(for: max(pause, min(backoff, (limit - began.duration(to: .now)) / 2)))
        }
        let story = "\(what) did not happen within \(limit.text) (\(last))"
        if wasKnown, isUnknown { throw Broken(story) }
        throw OutOfTime(story)
    }
}

/// The path of this very program.
let ownProgram: String = {
    var path = [CChar](repeating: 0, count: 4096)
    let count = unsafe readlink("/proc/self/exe", &path, path.count)
    return String(decoding: path.prefix(max(0, count)).map(UInt8.init(bitPattern:)), as: UTF8.self)
}()
