import ArgumentParser
import ClusterSim
import JobModel

/// Compares sharing GPUs between jobs with giving each job a whole GPU.
struct GPUsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gpus",
        abstract: "Compare shared GPUs with whole ones, under an assumed slowdown.",
        discussion: """
            Runs a trace, or a random mix of small and large jobs, through the real scheduler. A job that is alone \
            keeps its GPU busy for a fraction of its run time. Jobs on one GPU all take max(1, the sum of their \
            fractions) x (1 + overhead) times as long. Nothing of this was measured on a GPU.
            """
    )

    @Argument(help: "A trace as for `replay`; only its jobs with one GPU count.", completion: .file())
    var file: String?
    @Option(help: "The number of GPUs.")
    var gpus = 4
    @Option(help: "The memory of each, in GiB.")
    var memory: Int64 = 80
    @Option(help: "The share of the trace's jobs that have no gpu_share_mb, in GiB.")
    var share: Int64?
    @Option(help: "The fraction of its run time in which a job keeps the GPU busy; may be repeated.")
    var busy = [0.25, 0.5, 1]
    @Option(help: "The time that switching between jobs adds, as a fraction.")
    var overhead = 0.1
    @Option(help: "The number of jobs in the random mix.")
    var jobs = 1000
    @Option(help: "The random seed.")
    var seed: UInt64 = 1

    func validate() throws {
        guard (1...1000).contains(gpus), (1...GPUSimulation.jobLimit).contains(jobs) else {
            throw ValidationError("Give --gpus 1 to 1000, and --jobs 1 to \(GPUSimulation.jobLimit).")
        }
        guard (1...4096).contains(memory), (1...memory).contains(share ?? 1) else {
            throw ValidationError("Give --memory 1 to 4096, and a --share from 1 to that.")
        }
        guard (busy + [overhead]).allSatisfy({ $0 >= 0 && $0 <= 1 }) else {
            throw ValidationError("--busy and --overhead are 0 to 1.")
        }
    }

    func run() throws {
        let trace = try file.map { try readFile($0) { try JobTrace(text: $0, seed: seed) } }
        let rows = try [row(trace, busy: nil)] + busy.map { try row(trace, busy: $0) }
        printTable(["placement", "last end", "mean wait", "mean response", "of large jobs", "slowdown"], rows)
        print("Simulated seconds, with an assumed overhead of \(overhead.documentText); not measured on a GPU.")
    }

    /// Runs one simulation and formats its table row.
    ///
    /// If `busy` is nil, every job takes a whole device.
    private func row(_ trace: JobTrace?, busy: Double?) throws -> [String] {
        let size = ByteCount.gibibytes(memory)
        let fraction = busy ?? 1
        let traced = trace.map { GPUSimulation.jobs(of: $0, share: share.map { .gibibytes($0) }, busy: fraction) }
        let work = traced ?? GPUSimulation.mix(count: jobs, gpus: gpus, memory: size, busy: fraction, seed: seed)
        guard (1...GPUSimulation.jobLimit).contains(work.count) else {
            throw InputError(description: "Give a trace in which 1 to \(GPUSimulation.jobLimit) jobs have one GPU.")
        }
        let report = try GPUSimulation(gpus: gpus, memory: size, overhead: overhead).run(work, shares: busy != nil)
        let times: [Double?] = [report.end, report.meanWait, report.meanResponse, report.meanWholeGPUResponse]
        let cells: [String] = times.map { $0?.text(decimals: 1) ?? "-" }
        let name = busy.map { "shared, busy \($0.documentText)" } ?? "whole devices"
        return [name] + cells + [report.slowdown.text(decimals: 2)]
    }
}
