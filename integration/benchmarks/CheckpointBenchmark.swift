import JobModel
import ControlMessages
import LinuxSystem

/// Checkpoints and restores by an agent, beside plain runc with the same CRIU into memory.
///
/// How long a container stands still is told by its own program, for both sides alike: the longest time in which it
/// could not run.
struct CheckpointBenchmark: Benchmark {
    static let name = "checkpoint"
    static let summary =
        "64 and 512 MiB: time frozen, total time, size, restore; peer: runc checkpoint and restore in memory"

    private static let sizes = [64, 512]

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        _ = try context.requireCRIU()
        var rows: [BenchmarkRow] = []
        for size in Self.sizes {
            // A folder, an agent and a peer for each size, as on a node where nothing was before.
            let cluster = try await BenchmarkCluster.start(context)
            let job = try await cluster.submit("holder-\(size)", ["hold", "\(size)"])
            _ = try await cluster.waitForStart(of: job)
            try await run(context, cluster, job, size: size, into: &rows)
            try await cluster.cancel(job)
            try await cluster.stop()
            await context.cleanUpState()
        }
        return rows
    }

    /// The figures of one side, by round.
    private struct Side {
        var frozen: [Double] = []
        var total: [Double] = []
        var restored: [Double] = []
    }

    private func run(
        _ context: BenchmarkContext,
        _ cluster: BenchmarkCluster,
        _ job: String,
        size: Int,
        into rows: inout [BenchmarkRow]
    ) async throws {
        let plain = try await cluster.plainContainers(["hold", "\(size)"])[0]
        try plain.start()
        let images = context.memoryFolder + "/plain"
        _ = try await context.eventually("filled memory") {
            try await cluster.output(of: job).contains("ready") ? true : nil
        }
        _ = try await context.eventually("filled memory of the peer") {
            plain.output.lines.contains("ready") ? true : nil
        }

        var (ours, peer) = (Side(), Side())
        var reported: [Double] = []
        // Its times are not counted: the first of each side makes the host supply memory.
        var warmUp = Side()
        let first = try await measureOurs(cluster, job, &warmUp)
        // Later generations store only what has changed.
        var sizes = (raw: Double(first.rawBytes), stored: Double(first.storedBytes), peer: 0.0)
        _ = try plain.checkpoint(to: images, leavesRunning: true)
        try FileSystem.removeAll(images)
        for _ in 0..<context.rounds {
            let checkpoint = try await measureOurs(cluster, job, &ours)
            reported.append(checkpoint.frozenSeconds)

            let began = Gap.now
            let took = try plain.checkpoint(to: images, leavesRunning: true)
            peer.total.append(took.inSeconds)
            peer.frozen.append(
                try await Gap.longest("the peer's checkpoint", after: began, context) { plain.output.lines }.length
            )
            sizes.peer = Self.bytes(in: images)
            // The agent has let go of its images by now, too: on a virtual machine, memory that was just freed is
            // several times cheaper to fill again than memory that the host must supply first.
            try FileSystem.removeAll(images)
        }
        for _ in 0..<context.rounds {
            ours.restored.append(try await cluster.restart(job))

            _ = try plain.checkpoint(to: images, leavesRunning: false)
            let began = Gap.now
            _ = try plain.restore(from: images)
            peer.restored.append(
                try await Gap.longest("the peer's restore", after: began, context) { plain.output.lines }.end - began
            )
        }
        try plain.remove()
        rows += Self.rows(size, ours, peer, reported, sizes)
    }

    private func measureOurs(
        _ cluster: BenchmarkCluster,
        _ job: String,
        _ side: inout Side
    ) async throws -> WireCheckpoint {
        let began = Gap.now
        let checkpoint = try await cluster.checkpoint(job)
        side.total.append(Gap.now - began)
        side.frozen.append(try await cluster.gap("our checkpoint", of: job, after: began).length)
        return checkpoint
    }

    private static func rows(
        _ size: Int,
        _ ours: Side,
        _ peer: Side,
        _ reported: [Double],
        _ sizes: (raw: Double, stored: Double, peer: Double)
    ) -> [BenchmarkRow] {
        func row(_ name: String, _ ours: [Double], _ peer: [Double]?, goal: BenchmarkGoal? = nil) -> BenchmarkRow {
            BenchmarkRow("\(size) MiB: \(name)", seconds: ours, peer: peer, goal: goal)
        }
        return [
            row(
                "standing still by its own clock; peer: runc + CRIU",
                ours.frozen,
                peer.frozen,
                goal: .ratioAtMost(1.1)
            ),
            row(
                "frozen as Godwit reports it; peer: all of runc checkpoint",
                reported,
                peer.total,
                goal: .ratioAtMost(1.1)
            ),
            row("request to checkpoint on disk; peer: raw in memory", ours.total, peer.total),
            row("restore from disk until it runs; peer: raw from memory", ours.restored, peer.restored),
            BenchmarkRow(
                "\(size) MiB: stored size of the first, mixed pages; peer: CRIU's images",
                unit: "x raw",
                ours: sizes.stored / sizes.raw,
                peer: sizes.peer / sizes.raw,
                goal: .atMost(0.45)
            ),
        ]
    }

    private static func bytes(in folder: String) -> Double {
        ((try? FileSystem.list(folder)) ?? []).reduce(0) {
            $0 + Double(FileSystem.status("\(folder)/\($1)")?.size.rawValue ?? 0)
        }
    }
}
