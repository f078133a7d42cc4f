import JobModel
import ControlAPI
import ControlMessages
import LinuxSystem
import Methods
import TLS
import Transport

/// A running container that moves from one agent to another and back, beside plain runc and CRIU with a full copy of
/// the images.
///
/// How long it stood still is told by its own program, for both sides alike: the longest time in which it could not
/// run. Both agents are on this machine, so the way between them is a bridge, with TLS; the peer's images go over the
/// loopback with TLS, from memory to memory, by tar and socat.
struct MigrationBenchmark: Benchmark {
    static let name = "migration"
    static let summary =
        "64 MiB, 1 and 4 GiB from agent to agent: downtime, total time, bytes sent; peer: runc checkpoint, copy, restore"

    private static let sizes = [64, 1024, 4096]

    /// Sends the folder $1 to the new folder $2 through port $3, with the certificate and key in $4.
    private static let sends = """
        set -eo pipefail
        mkdir "$2"
        socat -u -b 262144 "OPENSSL-LISTEN:$3,bind=127.0.0.1,reuseaddr,verify=0,cert=$4" - | tar -x -B -b 512 -C "$2" &
        tar -c -b 512 -C "$1" . | socat -u -b 262144 - "OPENSSL:127.0.0.1:$3,verify=0,retry=1000,interval=0.002"
        wait $!
        """

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        _ = try context.requireCRIU()
        guard ProcessRunner.find("socat") != nil else {
            throw BenchmarkFailure("the peer needs socat: apt-get install socat")
        }
        let cluster = try await BenchmarkCluster.start(context, nodeCount: 2)
        var rows: [BenchmarkRow] = []
        for size in Self.sizes {
            let ours = try await Traveller.run(cluster, size: size)
            let plain = try await cluster.plainContainers(["hold", "\(size)"])[0]
            rows += Self.rows(size, ours, try await peer(context, size: size, plain: plain))
        }
        try await cluster.stop()
        return rows
    }

    /// The figures of one side, by round.
    fileprivate struct Side {
        var stoodStill: [Double] = []
        var total: [Double] = []
    }

    private func peer(_ context: BenchmarkContext, size: Int, plain: PlainContainer) async throws -> Side {
        var side = Side()
        try plain.start()
        _ = try await context.eventually("filled memory of the peer", within: .seconds(120)) {
            plain.output.lines.contains("ready") ? true : nil
        }
        let (images, copy) = (context.memoryFolder + "/plain", context.memoryFolder + "/plain-copy")
        let (port, identity) = (try freePorts(1)[0], "\(context.folder)/peer-\(size).pem")
        try CertificateAuthority.create(cluster: ClusterID(rawValue: "peer"), now: WallClock.now())
            .issueUser(UserID(rawValue: "peer"), right: .admin, now: WallClock.now()).save(to: identity)
        // Not counted: the first makes the host supply memory.
        for round in 0...context.rounds {
            let began = Gap.now
            _ = try plain.checkpoint(to: images, leavesRunning: false)
            let copying = try await ProcessRunner.run(
                ProgramCommand("bash", ["-c", Self.sends, "bash", images, copy, "\(port)", identity]),
                timeout: .seconds(120)
            )
            guard copying.isSuccess else { throw BenchmarkFailure("the copy of the images: \(copying.errorMessage)") }
            // As at another node, which does not have the first one.
            try FileSystem.removeAll(images)
            _ = try plain.restore(from: copy)
            let total = Gap.now - began
            let gap = try await Gap.longest("the peer's move", after: began, context) { plain.output.lines }
            try FileSystem.removeAll(copy)
            guard round > 0 else { continue }
            side.total.append(total)
            side.stoodStill.append(gap.length)
        }
        try plain.remove()
        try plain.removeFolder()
        return side
    }

    private static func rows(_ size: Int, _ ours: Traveller, _ peer: Side) -> [BenchmarkRow] {
        let label = size < 1024 ? "\(size) MiB" : "\(size / 1024) GiB"
        let goal = BenchmarkGoal.atMost(size <= 1024 ? 300 : 450)
        func row(_ name: String, _ ours: [Double], _ peer: [Double]?, goal: BenchmarkGoal? = nil) -> BenchmarkRow {
            BenchmarkRow("\(label): \(name)", seconds: ours, peer: peer, goal: goal)
        }
        return [
            row(
                "standing still by its own clock; peer: runc + CRIU + TLS",
                ours.stoodStill,
                peer.stoodStill,
                goal: goal
            ),
            row("downtime as Godwit reports it", ours.reported, nil),
            row(
                "request until the source holds nothing; peer: all three steps",
                ours.total,
                peer.total,
                goal: .ratioAtMost(1.1)
            ),
            BenchmarkRow(
                "\(label): bytes sent, mixed pages",
                unit: "x raw",
                ours: ours.sent / max(1, ours.raw),
                peer: 1
            ),
        ]
    }
}

/// A job that was moved to and fro, and what that took.
private struct Traveller {
    /// Seconds, by round.
    var stoodStill: [Double] = []
    var reported: [Double] = []
    var total: [Double] = []
    var raw = 0.0
    var sent = 0.0

    /// Submits a job that holds memory, moves it as often as there are rounds, and ends it.
    static func run(_ cluster: BenchmarkCluster, size: Int) async throws -> Traveller {
        let context = cluster.context
        let job = try await cluster.submit("traveller-\(size)", ["hold", "\(size)"])
        _ = try await cluster.waitForStart(of: job)
        var traveller = Traveller()
        _ = try await context.eventually("filled memory", within: .seconds(120)) {
            try await cluster.output(of: job).contains("ready") ? true : nil
        }
        // Not counted: the first makes the host supply memory.
        for round in 0...context.rounds {
            var request = WireJobMigrateRequest()
            request.job.nameOrID = job
            let began = Gap.now
            let reply = try await cluster.client.call(.jobMigrate, request)
            let total = Gap.now - began
            let gap = try await cluster.gap("our move", of: job, after: began)
            guard round > 0 else { continue }
            traveller.stoodStill.append(gap.length)
            traveller.reported.append(reply.downtimeSeconds)
            traveller.total.append(max(total, reply.totalSeconds))
            (traveller.raw, traveller.sent) = (Double(reply.rawBytes), Double(reply.sentBytes))
        }
        try await cluster.cancel(job)
        _ = try await context.eventually("the end of the traveller") {
            try await cluster.summary(job).endedUnixSeconds > 0 ? true : nil
        }
        return traveller
    }
}
