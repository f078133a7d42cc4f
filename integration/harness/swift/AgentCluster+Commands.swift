import ClusterModel
import ControlAPI
import LinuxSystem
import Synchronization
import TLS

/// What a program said, and how it ended.
struct ProgramAnswer: Sendable {
    var status: Int32
    /// Its output and then its complaints, each run of white space as one space: how they are wrapped does not matter
    /// here.
    var text: String
}

extension ScenarioRun {
    /// Runs `godwit` as a user would; the line's words stand between single spaces.
    ///
    /// `build` is the folder of other programs than those under test.
    func godwit(_ line: String, _ more: [String] = [], of build: String? = nil) async throws -> ProgramAnswer {
        let words = line.split(separator: " ").map(String.init) + more
        let program = (build ?? programs) + "/godwit"
        let result = try await ProcessRunner.run(ProgramCommand(program, words), timeout: .seconds(40))
        let said = (result.outputText + " " + result.errorText).split(whereSeparator: \.isWhitespace)
        let text = said.joined(separator: " ")
        if result.hasTimedOut { throw OutOfTime("`godwit \(line)` did not end within 40 s: \(text)") }
        guard case .exited(let status) = result.exit else {
            throw Broken("`godwit \(line)` did not end by itself: \(text)")
        }
        return ProgramAnswer(status: status, text: text)
    }

    /// Runs a script of `godwit` commands, which stops at the first one that goes wrong.
    func script(_ command: ProgramCommand, within limit: Duration) async throws {
        let result = try await ProcessRunner.run(command, timeout: limit)
        try expectInTime(!result.hasTimedOut, "the commands did not end within \(limit.text): \(result.errorMessage)")
        guard !result.isSuccess else { return }
        try expectInTime(!Verdict.isTimeout(inScript: result.errorText), "a command timed out: \(result.errorMessage)")
        throw Broken("a command went wrong: \(result.errorMessage)")
    }
}

// What the user or the administrator types.
extension AgentCluster {
    private static let issuing: Mutex<Void> = Mutex(())

    /// Words that name an agent and an identity file.
    func words(asking agent: AgentProcess, identity: String? = nil) throws -> [String] {
        ["--identity", try identity ?? identityFile(for: agent), "--agent", "\(agent.host):\(agent.port)"]
    }

    /// The certificate of whoever types, which lies with the first agent: a scenario can have several clusters.
    private func identityFile(for agent: AgentProcess) throws -> String {
        let user = isAdministrator ? ClusterSetup.administrator : ClusterSetup.user
        let file = "\(agents[0].folder)/\(user).pem"
        try Self.issuing.withLock { _ in
            guard !FileSystem.exists(file) else { return }
            let identity = try agent.credentials(user, isAdministrator ? .admin : nil).identity
            try identity.trusting(agents.map(\.authority.certificate)).save(to: file)
        }
        return file
    }

    /// Asks an agent with `godwit`.
    func godwit(_ line: String, asking agent: AgentProcess, identity: String? = nil) async throws -> ProgramAnswer {
        try await run.godwit(line, words(asking: agent, identity: identity))
    }

    /// Asks an agent that is there: one that does not answer, or not soon enough, had no time for it.
    func godwitInTime(
        _ line: String,
        of build: String? = nil,
        asking agent: AgentProcess,
        identity: String? = nil
    ) async throws -> ProgramAnswer {
        let words = try words(asking: agent, identity: identity)
        var answer = try await run.godwit(line, words, of: build)
        // The remedy of a call that met the expiry of a certificate, which comes within a minute in some scenarios.
        if answer.text.contains("older than its certificate; try again") {
            let again = try await run.godwit(line, words, of: build)
            if again.status == 0 { answer = again }
        }
        // `godwit` ends so for what is unreachable and what timed out.
        let isLate = [5, 7].contains(answer.status) || (answer.status != 0 && Verdict.isMoveToSilentNode(answer.text))
        try expectInTime(!isLate, "`godwit \(line)`, asked of \(agent.name): \(answer.text)")
        return answer
    }

    /// Asks an agent with `godwit` for something that has to be done; returns what was said.
    @discardableResult
    func done(_ line: String, of build: String? = nil, asking agent: AgentProcess) async throws -> String {
        let answer = try await godwitInTime(line, of: build, asking: agent)
        try expect(
            answer.status == 0,
            "`godwit \(line)`, asked of \(agent.name), ended with status \(answer.status): \(answer.text)"
        )
        return answer.text
    }

    /// Asks an agent with `godwit` for something that must not be done, for a reason that has these words.
    func refused(_ line: String, asking agent: AgentProcess, because words: String...) async throws {
        let answer = try await godwitInTime(line, asking: agent)
        try expect(answer.status != 0, "`godwit \(line)` was not refused: \(answer.text)")
        for word in words {
            try expect(answer.text.contains(word), "`godwit \(line)`, refused, does not say '\(word)': \(answer.text)")
        }
        run.note("  `godwit \(line)`: \(answer.text)")
    }

    /// Waits until `godwit status` of an agent has some words; they are the beginning of what is noted.
    func expectStatus(
        _ beginning: String,
        _ words: String...,
        asking agent: AgentProcess,
        within limit: Duration = .seconds(30)
    ) async throws {
        let line = try await run.eventually(
            "'\(beginning)' in what `godwit status` of \(agent.name) says",
            within: limit,
            every: .milliseconds(200)
        ) {
            let text = try await statusText(of: agent)
            guard let begin = text.firstRange(of: beginning)?.lowerBound else { throw NotYet(text) }
            for word in words where !text[begin...].contains(word) { throw NotYet("no '\(word)' in: \(text)") }
            return String(text[begin...].prefix(160))
        }
        run.note("  godwit status at \(agent.name): \(line)")
    }
}
