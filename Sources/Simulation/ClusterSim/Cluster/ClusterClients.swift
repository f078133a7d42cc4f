import JobModel
import ClusterState

/// What a client sees of a job.
struct ObservedJob: Sendable, Equatable {
    let id: JobID
    let isFinal: Bool
    /// The allocation that the last resize set, in hundredths of a vCPU, or 0 if there was no resize.
    let value: Int

    init(_ record: JobRecord) {
        id = record.id
        isFinal = record.state.isFinal
        value = record.resources.pinnedAllocation.map { Int(($0.rawValue * 100).rounded()) } ?? 0
    }
}

/// An agent's answer to a client.
enum ClientResponse {
    case outcome(Outcome)
    case view(ObservedJob?)
    /// The outcome is unknown, and the client should try another agent.
    case unavailable
}

/// A client that makes one request at a time, and fails over to another agent on a timeout.
struct SimulatedClient {
    struct PendingOperation {
        let key: String
        let operation: RegisterOperation.Kind
        /// The operation's index in its job's history.
        let historyIndex: Int
        var attempts = 0
    }

    var pending: PendingOperation?
    /// The current attempt; answers to earlier ones are ignored.
    var attempt: UInt64 = 0
}

extension ClusterSimulation {
    static let user = UserID(rawValue: "ada")
    /// The maximum length of a job's operation history, beyond which checks get slower without finding more bugs.
    private static let operationLimitPerJob = 56

    func clientStep(_ number: Int) {
        guard clients[number].pending == nil, now < faultsEnd else { return }
        let known = checkers.acknowledged.count
        if submitted.count < options.jobs, known == 0 || randomInt(0..<3) == 0 {
            submitted.append("job-\(submitted.count + 1)")
            return begin(.submit, on: submitted[submitted.count - 1], by: number)
        }
        guard !submitted.isEmpty else { return scheduleNextRequest(number) }
        // Pick one of the newest jobs, which are still changing.
        let key = submitted[max(0, submitted.count - 1 - randomInt(0..<4))]
        guard checkers.histories[key, default: []].count < Self.operationLimitPerJob else {
            return scheduleNextRequest(number)
        }
        lastValue += 1
        switch randomInt(0..<12) {
        case 0..<4 where checkers.acknowledged[key] != nil: begin(.write(lastValue), on: key, by: number)
        // Rarely cancel a workflow, so that most run to their end.
        case 4 where options.hasFlows && randomInt(0..<20) > 0: begin(.read, on: key, by: number)
        case 4 where checkers.acknowledged[key] != nil: begin(.cancel, on: key, by: number)
        default: begin(.read, on: key, by: number)
        }
    }

    private func scheduleNextRequest(_ number: Int) {
        schedule(.client(number), after: Int64.random(in: profile.clientThinkTime, using: &generator))
    }

    private func begin(_ kind: RegisterOperation.Kind, on key: String, by number: Int) {
        let operation = RegisterOperation(kind: kind, start: now, end: nil, result: nil)
        checkers.histories[key, default: []].append(operation)
        let historyIndex = checkers.histories[key, default: []].count - 1
        clients[number].pending = SimulatedClient.PendingOperation(
            key: key,
            operation: kind,
            historyIndex: historyIndex
        )
        attempt(number)
    }

    private func attempt(_ number: Int) {
        guard var pending = clients[number].pending else { return }
        pending.attempts += 1
        clients[number].pending = pending
        lastAttempt += 1
        clients[number].attempt = lastAttempt
        let agent = randomInt(0..<agents.count)
        schedule(.request(number, attempt: lastAttempt, agent: agent), after: clientDelay())
        schedule(
            .timeout(number, attempt: lastAttempt),
            after: Int64.random(in: 400_000_000...2_500_000_000, using: &generator)
        )
    }

    private func clientDelay() -> Int64 { Int64.random(in: profile.delay, using: &generator) }

    /// A client's request reaches an agent.
    func serve(client number: Int, attempt: UInt64, at agent: SimulatedAgent) {
        guard let pending = clients[number].pending, clients[number].attempt == attempt else { return }
        let time = agent.clock.wallTime(at: now)
        let job = checkers.acknowledged[pending.key]
        let command: Command
        switch (pending.operation, job) {
        case (.read, _): return agent.requestRead(for: .reader(number, attempt: attempt, key: pending.key))
        case (.submit, _):
            let hasIdempotencyKey = pending.attempts == 1 || !options.bugs.contains(.dropsIdempotencyKey)
            let job = submission(of: pending.key, time: time, hasIdempotencyKey: hasIdempotencyKey)
            command = options.hasFlows ? workflow(job) : .job(.submit(job))
        case (.write(let value), let job?):
            let pin = Resize.Allocation.pin(VCPUCount(Double(value) / 100))
            command = .job(.requestResize(Resize(job: job, allocation: pin, by: Self.user, time: time)))
        case (.cancel, let job?):
            command = .job(.requestCancel(job: job, grace: .zero, by: Self.user, time: time))
        case (.write, nil), (.cancel, nil): return
        }
        agent.propose(values.proposal(of: command, padding: randomInt(0..<200)), for: .client(number, attempt: attempt))
    }

    /// Each attempt generates a new job ID, as a real agent would.
    private func submission(of key: String, time: Timestamp, hasIdempotencyKey: Bool) -> Submission {
        var specification = JobSpecification(name: key, kind: .batch, image: .rootFolder(path: "/r"))
        specification.command = ["work"]
        specification.retries.limit = 2
        return Submission(
            id: .random(using: &generator),
            specification: specification,
            submitter: Self.user,
            time: time,
            idempotencyKey: hasIdempotencyKey ? key : nil
        )
    }

    /// Sends an agent's answer; it may be lost.
    func respond(_ response: ClientResponse, to client: Int, attempt: UInt64, from agent: Int) {
        if shouldDropMessage() { return }
        schedule(.response(client, attempt: attempt, response), after: clientDelay())
    }

    func handleResponse(_ response: ClientResponse, client number: Int, attempt: UInt64) {
        guard let pending = clients[number].pending, clients[number].attempt == attempt else { return }
        switch response {
        case .unavailable: retry(number, pending)
        case .view(let observed):
            let result = observed.map { $0.isFinal ? RegisterOperation.Result.ended : .value($0.value) }
            finish(number, pending, result ?? .absent)
        case .outcome(.accepted(let acceptance)):
            statistics.acknowledged += 1
            if case .submit = pending.operation {
                guard let job = acceptance.submitted else {
                    return checkers.report("submission \(pending.key): accepted without a job")
                }
                checkers.noteAcknowledged(key: pending.key, job: job)
            }
            if case .cancel = pending.operation { checkers.noteCancelled(key: pending.key) }
            finish(number, pending, .done)
        case .outcome(.refused(let refusal)):
            if case .submit = pending.operation {
                checkers.report("submission \(pending.key): refused: \(refusal)")
            }
            finish(number, pending, refusal.code == .notFound ? .absent : .ended)
        }
    }

    func handleTimeout(client number: Int, attempt: UInt64) {
        guard let pending = clients[number].pending, clients[number].attempt == attempt else { return }
        retry(number, pending)
    }

    /// Retries submissions and reads; an unanswered resize or cancellation keeps an unknown outcome.
    private func retry(_ number: Int, _ pending: SimulatedClient.PendingOperation) {
        switch pending.operation {
        case .submit, .read:
            // Wait before retrying, or the clients of a leaderless cluster would dominate the run.
            clients[number].attempt = 0
            schedule(.resend(number), after: Int64.random(in: 50_000_000...300_000_000, using: &generator))
        case .write, .cancel:
            clients[number].pending = nil
            scheduleNextRequest(number)
        }
    }

    func resend(_ number: Int) {
        if clients[number].pending != nil, clients[number].attempt == 0 { attempt(number) }
    }

    private func finish(_ number: Int, _ pending: SimulatedClient.PendingOperation, _ result: RegisterOperation.Result)
    {
        checkers.histories[pending.key]?[pending.historyIndex].end = now
        checkers.histories[pending.key]?[pending.historyIndex].result = result
        clients[number].pending = nil
        addToDigest(UInt64(pending.historyIndex) &+ 77)
        if pending.operation == .read { statistics.reads += 1 }
        scheduleNextRequest(number)
    }
}
