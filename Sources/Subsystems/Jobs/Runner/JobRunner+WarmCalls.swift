import ClusterState
import JobModel

import class Containers.WritePermit

extension JobRunner {
    /// The time limit of a warm call that has none.
    private static let warmCallLimit = Duration.seconds(3600)

    private struct WarmCallFailure: Error, CustomStringConvertible {
        let description: String
    }

    /// Runs a call of a warm function, which has no container.
    ///
    /// It stays `starting` until its start and end are reported together. So nothing tries to checkpoint or migrate it,
    /// and an agent that is restarted meanwhile posts it again, unless it had the answers already.
    func callService(_ record: JobRecord, _ key: ContainerKey) {
        operate(.start) { [self] in
            let began = now()
            let limit = record.specification.scheduling.timeLimit ?? Self.warmCallLimit
            let host = host as? any CallHost
            let calling = Task(name: "call.warm") {
                guard let host else { throw WarmCallFailure(description: "this node cannot call services") }
                guard let warnings = try await writePermit(for: key).run({ try await host.callService(for: record) })
                else {
                    throw WarmCallFailure(description: "the call no longer belongs to this node")
                }
                return warnings
            }
            let timer = Task(name: "call.warm.limit") {
                try await Task.sleep(for: limit)
                calling.cancel()
            }
            await offerGivingUp { _ in calling.cancel() }
            let outcome = await calling.result
            timer.cancel()
            var commands: [Command] = [.job(.started(job: job, incarnation: key.incarnation, time: began))]
            var exit = ContainerExit.exited(code: 0)
            switch outcome {
            case .success(let warnings): commands += self.commands(warningOf: warnings, aboutResultOf: key)
            case .failure(let error):
                let isLate = (try? await timer.value) != nil
                let reason = calling.isCancelled ? "it was being stopped" : "\(error)"
                commands = []
                exit = .notStarted(reason: isLate ? "there was none within \(limit.text); raise `timeLimit`" : reason)
            }
            commands.append(
                .job(.exited(job: job, incarnation: key.incarnation, exit: exit, consumed: nil, time: now()))
            )
            // This agent stops, and the next one needs the call's folder.
            guard await !report(commands).isEmpty else { return }
            await host?.discardInputs(of: job)
        }
    }
}
