import JobModel
import LinuxSystem

/// A real Slurm of three nodes on the loopback, set to be at its quickest with short jobs; these are bare processes.
struct SlurmPeer: Sendable {
    private let context: BenchmarkContext
    private let folder: String

    /// Starts its daemons and returns when jobs can run.
    init(_ context: BenchmarkContext, slotsOfNode: Int, _ processes: ProcessSet) async throws {
        (self.context, folder) = (context, context.folder + "/slurm")
        try FileSystem.createFolder(folder)
        let key = (0..<128).map { _ in UInt8.random(in: .min ... .max) }
        try FileSystem.writeAtomically(key, to: folder + "/key", mode: 0o600)
        let ports = try freePorts(4)
        let host = try FileSystem.readLine("/proc/sys/kernel/hostname").prefix { $0 != "." }
        let nodes = (1...3).map {
            "NodeName=n\($0) NodeHostname=n\($0) NodeAddr=127.0.0.1 Port=\(ports[$0]) CPUs=\(slotsOfNode)"
        }
        let configuration = """
            ClusterName=bench
            SlurmctldHost=\(host)(127.0.0.1)
            SlurmctldPort=\(ports[0])
            CommunicationParameters=NoInAddrAny,NoCtldInAddrAny
            AuthInfo=socket=\(folder)/munge
            StateSaveLocation=\(folder)/state
            SlurmdSpoolDir=\(folder)/%n
            SlurmctldPidFile=\(folder)/controller.pid
            SlurmdPidFile=\(folder)/%n.pid
            SlurmctldDebug=error
            SlurmdDebug=error
            ProctrackType=proctrack/pgid
            SlurmdParameters=config_overrides
            SelectType=select/cons_tres
            SelectTypeParameters=CR_CPU
            SchedulerParameters=batch_sched_delay=0,sched_min_interval=0
            MaxJobCount=500000
            MaxArraySize=100001
            \(nodes.joined(separator: "\n"))
            PartitionName=all Nodes=ALL Default=YES

            """
        try FileSystem.writeAtomically(configuration, to: folder + "/slurm.conf")
        let log = folder + "/log"
        // Forced, since only root may enter the folder.
        let files =
            "--socket=\(folder)/munge --key-file=\(folder)/key --pid-file=\(folder)/pid --seed-file=\(folder)/seed"
        try processes.start(4, command("munged --foreground --force \(files)"), log: log)
        _ = try await context.eventually("the start of munged") { FileSystem.exists(folder + "/munge") ? true : nil }
        try processes.start(0, command("slurmctld -D -f \(folder)/slurm.conf"), log: log)
        for node in 1...3 {
            try processes.start(node, command("slurmd -D -N n\(node) -f \(folder)/slurm.conf"), log: log)
        }
        _ = try await context.eventually("three idle nodes of Slurm", every: .milliseconds(200)) {
            try processes.requireAll { _ in log }
            return (try? await command("sinfo -h -N -t idle").timed())?.lines == 3 ? true : nil
        }
    }

    /// One of its programs; the line's words stand between spaces.
    func command(_ line: String, _ more: [String] = []) throws -> ProgramCommand {
        let words = line.split(separator: " ").map(String.init)
        return ProgramCommand(
            try context.peer(words[0], package: QueueBenchmark.packages),
            Array(words.dropFirst()) + more,
            environment: ["SLURM_CONF=\(folder)/slurm.conf", "PATH=\(context.searchPath)"],
            startsSession: true
        )
    }

    /// `sbatch`; returns the seconds that it took.
    @discardableResult
    func submit(_ script: String = "true", options: String = "") async throws -> Double {
        try await command("sbatch -o /dev/null \(options) --wrap", [script]).timed().whole
    }

    /// Waits until no job is left in these states.
    func waitForEnd(of states: String = "pending,running,completing") async throws {
        _ = try await context.eventually("the end of Slurm's jobs", within: .seconds(3600), every: .milliseconds(500)) {
            try await command("squeue -h -o %i -t \(states)").timed().lines == 0 ? true : nil
        }
    }
}
