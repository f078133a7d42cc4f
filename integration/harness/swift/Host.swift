import ClusterModel
import Glibc
import LinuxSystem

/// A machine or a container, from whose network a scenario sends.
struct Host: Sendable {
    let scenario: ScenarioRun
    let name: String
    var address: String
    var address6 = ""
    /// The file of its network namespace; a container that moves has another.
    let namespace: @Sendable () throws -> String

    /// The program `workloads/talk.c`, alone in a folder; made once.
    static func talk(_ run: ScenarioRun) async throws -> String {
        let program = run.folder + "/talk/talk"
        guard !FileSystem.exists(program) else { return program }
        try FileSystem.createFolder(run.folder + "/talk")
        try await ScenarioNetwork.mustRun(
            "cc",
            ["-O1", "-static", "-o", program, "integration/fixtures/workloads/talk.c"]
        )
        return program
    }

    private func command(_ line: String) throws -> ProgramCommand {
        ProgramCommand("nsenter", ["--net=" + (try namespace()), "sh", "-ec", line])
    }

    /// Runs a line of sh(1) in its network, which must succeed; returns the output.
    @discardableResult
    func run(_ line: String) async throws -> String {
        let result = try await ProcessRunner.run(command(line), timeout: .seconds(30))
        try expectInTime(!result.hasTimedOut, "`\(line)` at \(name) did not end")
        try expect(result.isSuccess, "`\(line)` at \(name): \(result.errorMessage)")
        return result.outputText
    }

    /// Has a machine answer as the containers do, until the scenario ends.
    func serve() async throws { _ = try ProcessRunner.spawn(command("exec \(await Self.talk(scenario)) serve")) }

    /// Whether `talk serve` answers within a second; `kind` is `tcp` or `udp`.
    func reaches(
        _ address: String,
        port: Int = 7000,
        by kind: String = "tcp",
        bytes: Int = 100,
        from ownPort: Int = 0
    ) async throws -> Bool {
        try await run("\(Self.talk(scenario)) \(kind) \(address) \(port) \(bytes) \(ownPort) && echo yes || [ $? = 1 ]")
            == "yes"
    }

    /// A connection over IPv4 that is kept busy.
    func stream(to address: String, port: UInt16 = 7000) async throws -> EchoStream {
        try await scenario.eventually("a connection from \(name) to \(address)") { () async throws -> EchoStream? in
            let stream: EchoStream = try await NetworkNamespace.run(at: namespace()) { () throws(SystemError) in
                try EchoStream(to: address, port: port)
            }
            return stream
        }
    }

    /// Begins to ping every 10 ms, and returns with the first answer.
    func pings(_ address: String) async throws -> Pings {
        let file = "\(scenario.folder)/pings-\(MonotonicClock.nanoseconds())"
        let process = try ProcessRunner.spawn(command("exec ping -nD -i 0.01 -c 30000 \(address) >\(file)"))
        let pings = Pings(run: scenario, process: process, file: file)
        try await pings.awaitAnswers()
        return pings
    }
}

/// ping(8) at work.
struct Pings: Sendable {
    let run: ScenarioRun
    let process: Int32
    let file: String

    /// From lines such as `[1700000000.123456] 64 bytes from 10.0.0.1: icmp_seq=7 ttl=61 time=0.4 ms`.
    private func answers() throws -> [(time: Double, number: Int)] {
        try FileSystem.readText(file, limit: 16 << 20).split(separator: "\n").compactMap { line in
            let words = line.split { "[] =".contains($0) }
            guard words.count > 7, words[2] == "bytes", let time = Double(words[0]), let number = Int(words[6]) else {
                return nil
            }
            return (time, number)
        }
    }

    fileprivate func awaitAnswers() async throws {
        let now = WallClock.now().seconds
        try await run.eventually("answers to ping", every: .milliseconds(100)) {
            guard try answers().count(where: { $0.time > now }) >= 5 else { throw NotYet("see \(file)") }
        }
    }

    /// Ends it as soon as answers come again; what counts is from the first answer to the last.
    func finish() async throws -> (sent: Int, lost: Int, longestGap: Duration) {
        defer { kill(process, SIGKILL) }
        try await awaitAnswers()
        let answers = try answers()
        let numbers = Set(answers.map(\.number))
        let sent = (numbers.max() ?? 0) - (numbers.min() ?? 0) + 1
        return (
            sent, sent - numbers.count, .seconds(zip(answers, answers.dropFirst()).map { $1.time - $0.time }.max() ?? 0)
        )
    }
}
