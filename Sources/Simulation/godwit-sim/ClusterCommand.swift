import ArgumentParser
import JobModel
import ClusterSim

/// Runs cluster simulations with fault injection for a range of seeds.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Simulate whole clusters under faults, and check their invariants.",
        discussion: """
            Real Raft, real replicated state and the real fencing rule of each agent, on virtual time: messages are \
            lost, delayed, duplicated and reordered, links are cut in one direction or both, agents are killed, \
            stopped and cut off, machines lose power and unsynced writes, clocks drift. Clients submit, resize, cancel \
            and read jobs meanwhile. Then all faults are healed.

            Checked: one leader per term; equal logs give equal states; decisions are numbered without a gap; no job \
            runs twice at the same time; acknowledged jobs are never lost; clients' histories are linearizable; every \
            job ends.

            profiles: mixed (each seed draws one of the others), calm, lossy, partitions, pauses, crashes, disks, \
            elections, reigns, storm, clocks; sites and rest only when they are named

            Replay a seed: godwit-sim cluster --seeds SEED --profile PROFILE
            """
    )

    @Option(help: "One seed or a range: 7, or 0..999.")
    var seeds = "0..99"
    @Option(help: "The kind of faults.")
    var profile = ClusterProfile.Name.mixed
    @Option(
        help:
            """
            The number of agents, 1 to 300. Default: 3 to 9, by the seed. The profile sites uses three sites for up to \
            9 agents, and up to 100 sites for more.
            """
    )
    var agents: Int?
    @Flag(help: "Submit workflows, and check that no task or scheduled run is lost, skipped or started twice.")
    var flows = false
    @Flag(help: "Run a service, a function, a gang and the writers of a dataset, and check their results.")
    var workloads = false
    @Flag(help: "Give workers views, and promote and demote them; use it with seven agents or more.")
    var views = false

    @Flag(help: "Print failed seeds only, and a summary at the end.")
    var quiet = false
    @Flag(help: "Run each seed in a second process as well, and compare everything that happened.")
    var twice = false
    @Flag(help: .hidden)
    var digests = false

    func validate() throws {
        guard Self.range(seeds) != nil else { throw ValidationError("--seeds is a number or a range such as 0..999.") }
        guard !flows || !workloads else { throw ValidationError("Choose either --flows or --workloads.") }
        guard agents.map({ (1...300).contains($0) }) ?? true else {
            throw ValidationError("--agents must be 1 to 300.")
        }
    }

    /// Parses a seed or a range of seeds.
    static func range(_ text: String) -> ClosedRange<UInt64>? {
        if let one = UInt64(text) { return one...one }
        guard let dots = text.firstRange(of: ".."), let first = UInt64(text[..<dots.lowerBound]),
            let last = UInt64(text[dots.upperBound...]), first <= last
        else { return nil }
        return first...last
    }

    func run() throws {
        guard let range = Self.range(seeds) else { throw ExitCode.failure }
        var options = ClusterSimulation.Options()
        options.profile = profile
        options.agents = agents
        options.hasViews = views
        options.hasWorkloads = workloads
        if flows {
            options.hasFlows = true
            options.jobs = 3
        }
        var total = ClusterStatistics()
        var failed: [UInt64] = []
        var events = 0
        let flags = [("--flows", flows), ("--workloads", workloads), ("--views", views)].filter(\.1).map(\.0)
        let secondRun = twice ? try SecondRun(seeds: seeds, profile: profile, agents: agents, flags: flags) : nil
        for seed in range {
            let report = ClusterSimulation(seed: seed, options: options, origin: ContinuousClock().systemEpoch).run()
            events += report.events
            total += report.statistics
            if digests {
                print("\(seed) \(report.digest)")
                continue
            }
            if let digest = try secondRun?.digest(of: seed), digest != report.digest {
                print("seed \(seed)  differs in a second process: \(report.digest) here, \(digest) there")
                failed.append(seed)
                continue
            }
            if !report.violations.isEmpty { failed.append(seed) }
            guard !quiet || !report.violations.isEmpty else { continue }
            let verdict = report.violations.isEmpty ? "holds" : "VIOLATED"
            print(
                "seed \(seed)  \(report.profile.rawValue)  \(report.voters) voters of \(report.agents)  \(verdict)  digest "
                    + "\(String(report.digest, radix: 16))  \(report.statistics.summary)"
            )
            for violation in report.violations { print("  \(violation)") }
        }
        if digests { return }
        let count = range.upperBound - range.lowerBound + 1
        print("\(count) seeds, \(failed.count) violated, \(events) events: \(total.summary)")
        print(total.faultSummary)
        if !failed.isEmpty { throw ExitCode.failure }
    }
}

extension ClusterProfile.Name: ExpressibleByArgument {}

extension ClusterStatistics {
    fileprivate var summary: String {
        "\(jobs) jobs, \(acknowledged) acknowledged, \(reads) reads, \(containers) containers, "
            + "\(fencedContainers) fenced, \(thawedContainers) thawed, \(nodeLosses) lost, "
            + "\(terms) terms, \(voterChanges) voter changes, \(crashes) crashes, \(snapshots) snapshots, \(committed) entries, \(milliseconds / 1000) s"
    }

    /// The injected faults, counted by kind.
    fileprivate var faultSummary: String {
        let faultCounts = faults.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }.joined(separator: ", ")
        return "faults: \(faultCounts)\n"
            + "network: \(messages) messages, \(lostMessages) lost, \(partitionDrops) cut off, "
            + "\(duplicatedMessages) duplicated, \(delayedMessages) late by up to 3 s\n"
            + "disks: \(stalls) stalls of 0.2 to 1.5 s, \(tornWrites) writes lost or torn by crashes\n"
            + "checks: \(leaseReads) times a lease was relied on, \(pauses) pauses announced, "
            + "\(undecidedHistories) histories undecided"
    }

    fileprivate static func += (left: inout Self, right: Self) {
        left.jobs += right.jobs
        left.acknowledged += right.acknowledged
        left.reads += right.reads
        left.containers += right.containers
        left.fencedContainers += right.fencedContainers
        left.thawedContainers += right.thawedContainers
        left.nodeLosses += right.nodeLosses
        left.terms += right.terms
        left.voterChanges += right.voterChanges
        left.crashes += right.crashes
        left.snapshots += right.snapshots
        left.committed += right.committed
        left.milliseconds += right.milliseconds
        left.faults.merge(right.faults) { $0 + $1 }
        left.pauses += right.pauses
        left.messages += right.messages
        left.partitionDrops += right.partitionDrops
        left.lostMessages += right.lostMessages
        left.duplicatedMessages += right.duplicatedMessages
        left.delayedMessages += right.delayedMessages
        left.stalls += right.stalls
        left.tornWrites += right.tornWrites
        left.leaseReads += right.leaseReads
        left.undecidedHistories += right.undecidedHistories
    }
}
