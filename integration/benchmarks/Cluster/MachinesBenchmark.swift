import JobModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// How long it takes from the order until many machines are nodes.
struct MachinesBenchmark: Benchmark {
    static let name = "machines"
    static let summary =
        "10 to 50 real agents that `exec` starts after a boot of 20 s, and 8 of `local`, until the last has joined (administrator, no cluster network)"

    /// What the published orchestrator took for so many, on real virtual machines.
    private static let published: KeyValuePairs<Int, Int> = [10: 520, 20: 593, 35: 752, 50: 1053]

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        let agents = try BenchmarkAgents(context, ports: try freePorts(1))
        _ = try await ProcessRunner.run(
            ProgramCommand("ip", ["address", "add", Self.address + "/32", "dev", "lo"]),
            timeout: .seconds(10)
        )
        let processes = ProcessSet()
        defer { processes.endAll() }
        var command = agents.command(0)
        command.arguments += try prepare(context, agents).flatMap { ["--set", $0] }
        try processes.start(0, command, log: agents.logPath(of: 0))
        try await agents.waitForNodes(1)
        let client = try await agents.connect(0)
        var rows: [BenchmarkRow] = []
        do {
            for (count, seconds) in Self.published {
                let took = try await time(count, of: "exec", context, client)
                rows.append(
                    .init("\(count) at once (published: \(seconds) s)", unit: "s", ours: took, goal: .atMost(25))
                )
            }
            var times: [Double] = []
            for _ in 0..<context.rounds { times.append(try await time(8, of: "local", context, client)) }
            rows.append(.init("8 of local", unit: "s", ours: times.median, goal: .atMost(5)))
        } catch {
            _ = try? await time(0, of: "local", context, client)
            await client.close()
            throw error
        }
        await client.close()
        return rows
    }

    /// Writes the providers; gives the agent's settings.
    private func prepare(_ context: BenchmarkContext, _ agents: BenchmarkAgents) throws -> [String] {
        let (folder, program) = (context.folder, context.folder + "/provider")
        try agents.authority.issueIntermediate(now: WallClock.now()).save(to: folder + "/issuer")
        try FileSystem.createFolder(folder + "/providers")
        let script = """
            #!/bin/sh -e
            own=$MACHINE_FOLDER/$MACHINE_NAME
            if [ "$MACHINE_ACTION" = destroy ]; then kill -9 "$(cat "$own/pid")" || true; exec rm -rf "$own"; fi
            mkdir "$own"
            cp "$MACHINE_IDENTITY_FILE" "$own/node.pem"
            cat >"$own/agent.yaml" <<YAML
            identity: {bundle: $own/node.pem}
            listen: {address: 127.0.1.${MACHINE_NAME##*-}}
            cluster: {join: [$MACHINE_SEEDS], voter: never}
            folders: {state: $own/state, runtime: \(context.runtimeFolder)/$MACHINE_NAME}
            cgroup: {parent: \(context.cgroupParent)}
            metrics: {enabled: false}
            checkpoints: {tmpfs: \(context.memoryFolder)/$MACHINE_NAME}
            YAML
            sh -c 'sleep 20; exec "$0" run --config "$1"' \(try context.program("godwitd")) "$own/agent.yaml" >"$own/log" 2>&1 &
            echo $! >"$own/pid"

            """
        try FileSystem.writeAtomically(script, to: program, mode: 0o700)
        try FileSystem.replace(
            folder + "/providers/exec.yaml",
            with: "{kind: exec, start: \(program), stop: \(program)}"
        )
        try FileSystem.replace(folder + "/providers/local.yaml", with: "kind: local")
        return [
            "identity.issuer=\(folder)/issuer", "machines.providers=\(folder)/providers", "listen.address=0.0.0.0",
            "cluster.advertise=\(Self.address):\(agents.ports[0])",
        ]
    }

    /// Of the loopback, in the benchmark's own network: machines of `local` reach it there.
    private static let address = "198.19.254.1"

    /// Seconds until so many machines are on; they are gone afterwards.
    private func time(
        _ count: Int,
        of provider: String,
        _ context: BenchmarkContext,
        _ client: ControlClient
    ) async throws -> Double {
        var took = 0.0
        for wanted in [count, 0] {
            var request = WireScaleSetRequest()
            (request.settings.name, request.settings.provider) = (provider, provider)
            (request.settings.vcpus, request.settings.memoryBytes) = (1, 0x1p30)
            (request.settings.minimum, request.settings.maximum) = (UInt32(wanted), UInt32(wanted))
            let began = ContinuousClock.now
            _ = try await client.call(.scaleSet, request)
            _ = try await context.eventually("\(wanted) machines", within: .seconds(180), every: .milliseconds(100)) {
                let machines = try await client.call(.scaleShow).machines
                return machines.count == wanted && machines.allSatisfy { $0.power == "on" } ? true : nil
            }
            if wanted > 0 { took = began.duration(to: .now).inSeconds }
        }
        return took
    }
}
