import Containers
package import JobModel
import LinuxSystem
import ResourceSamples
import Synchronization

extension SystemContainerHost: InstanceHost {
    /// The most threads that one measurement reads.
    private static let threadLimit = 512

    package func run(
        _ check: HealthCheck,
        port: Int?,
        at address: IPv4Address?,
        in key: ContainerKey,
        explains: Bool
    ) async -> String? {
        do {
            var path: String?
            switch check.probe {
            case .command(let arguments): return try await run(arguments, in: key, timeout: check.timeout)
            case .http(let target): path = target
            case .tcp: break
            }
            guard let address, let port else { return "the instance has no address or port to check" }
            guard let process = processes(of: key.job).min() else { return "the container has no process" }
            let probe = PortProbe(
                address: address,
                port: port,
                path: path,
                timeout: check.timeout,
                headers: check.headers,
                explainsRefusal: explains
            )
            // Probe from inside the namespace, so that no firewall rule can fail the check.
            return try await NetworkNamespace.run(at: "/proc/\(process)/ns/net") { probe.run() }
        } catch { return "the check could not be run: \(error)" }
    }

    private func run(_ arguments: [String], in key: ContainerKey, timeout: Duration) async throws -> String? {
        let command = try runtime.run(arguments, in: id(key), terminal: nil)
        defer { command.terminate() }
        command.program.closeInput()
        // Discard the command's output, which may hold secrets, but read it so that a full pipe cannot block.
        for case let stream? in [command.program.output, command.program.errors] {
            Task(name: "health.output") { while await stream.read() != nil {} }
        }
        let timer = Task(name: "health.timeout") {
            try await Task.sleep(for: timeout)
            command.terminate()
        }
        let status = await command.status()
        timer.cancel()
        if status == 0 { return nil }
        if case .success = await timer.result { return "the command did not end within \(timeout.text)" }
        return status == 255
            ? "the command could not be started, or exited with 255" : "the command exited with \(status)"
    }

    package func imageHealthCheck(of job: JobID, from source: JobSpecification.ImageSource) async -> HealthCheck? {
        guard let pin = jobImages.image(of: job) else { return nil }
        return await images.healthCheck(of: pin.key, from: source)
    }

    package func connectionCount(to port: Int?, in key: ContainerKey, ignoring peers: Set<IPv4Address>) -> Int? {
        guard let process = processes(of: key.job).min() else { return 0 }
        // A kernel without IPv6 has no `tcp6` table.
        let paths = ["tcp", "tcp6"].map { "/proc/\(process)/net/\($0)" }.filter(FileSystem.exists)
        return try? paths.reduce(0) {
            $0 + TCPTable.connectionCount(to: port, in: try FileSystem.readText($1, limit: 64 << 20), ignoring: peers)
        }
    }

    package func threadTimes(of key: ContainerKey) -> [Int32: Duration] {
        var times: [Int32: Duration] = [:]
        for process in processes(of: key.job) {
            for name in (try? FileSystem.list("/proc/\(process)/task")) ?? [] {
                // Give up if there are too many threads, because a subset could miss the busiest.
                guard times.count < Self.threadLimit else { return [:] }
                guard let thread = Int32(name),
                    let line = try? FileSystem.readLine("/proc/\(process)/task/\(name)/schedstat"),
                    let nanoseconds = Int64(line.prefix { $0 != " " })
                else { continue }
                times[thread] = .nanoseconds(nanoseconds)
            }
        }
        return times
    }
}
