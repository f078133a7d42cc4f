extension Problem {
    /// Creates a problem and generates its message from `reason`; `moment` formats a Unix time.
    package init(_ reason: Reason, moment: (Double) -> String = { "\(Timestamp(seconds: $0))" }) {
        self.init(reason, message: "")
        message = renderMessage(moment)
    }

    private func renderMessage(_ moment: (Double) -> String) -> String {
        let node = reason.node?.rawValue ?? ""
        let job = name("jobName")
        let detail = name("detail")
        let answering = count("votersAnswering")
        switch reason.code {
        case .noQuorum:
            let remedy =
                nodes.isEmpty
                ? "Check the network between the voters, their disks and their certificates."
                : "Start the \(inflected("agent", "agents")) of \(nodeList), or fix the network. If a quorum is lost for good, "
                    + "stop every agent and run 'godwitd recover' on one remaining voter or standby."
            return "No quorum: \(answering) of \(count("voters")) \(count("voters") == 1 ? "voter" : "voters") "
                + "\(answering == 1 ? "answers" : "answer"), \(count("quorum")) are needed. No job is accepted or "
                + "placed, and after \(durationText("partitionTimeoutSeconds")) without a leader running jobs are frozen "
                + "unless they set 'onPartition: continue'. \(remedy)"
        case .noLeader:
            return "There is no leader, although \(answering) of \(count("voters")) voters answer: an election is "
                + "under way. If this lasts, check the voters' network and disks; 'godwit cluster voters' lists them."
        case .leaderUnreachable:
            let freezing =
                reason.numbers["freezesInSeconds"] == nil
                ? "it has frozen its jobs" : "in \(durationText("freezesInSeconds")) it freezes its jobs"
            return "\(node.isEmpty ? "The agent" : node) has not heard from a leader for "
                + "\(durationText("leaderlessSeconds")): \(freezing), except those that set 'onPartition: continue'. "
                + "Ask another agent with --agent, and check this one's network."
        case .votersUnreachable:
            return
                "\(inflected("Voter", "Voters")) \(nodeList) \(inflected("does", "do")) not answer. "
                + "\(failureToleranceText) "
                + "Start the \(inflected("agent", "agents")), or wait until the leader has chosen other voters."
        case .votersPending:
            return "\(nodeList) \(inflected("does", "do")) not vote yet. \(failureToleranceText) "
                + "A node becomes a voter once it has answered for a minute (cluster.voterAfter)."
        case .nodesRevoked:
            return
                "\(nodeList) \(inflected("is", "are")) excluded because \(inflected("its certificate was", "their certificates were")) "
                + "revoked; \(inflected("its", "their")) jobs restart elsewhere. Remove the \(inflected("node", "nodes")) with "
                + "'godwit node remove', or issue new certificates with 'godwit ca issue'."
        case .nodesLost:
            return
                "\(nodeList) \(inflected("is", "are")) lost; \(inflected("its", "their")) jobs restart on other nodes where "
                + "possible. Start the \(inflected("agent", "agents")) again when the \(inflected("machine is", "machines are")) back."
        case .nodesSuspect:
            let consequence =
                reason.numbers["partitionTimeoutSeconds"] == nil
                ? ""
                : " After \(durationText("partitionTimeoutSeconds")) of silence the jobs there are stopped, and then restart "
                    + "on other nodes where possible."
            return
                "\(nodeList) \(inflected("does not answer and gets", "do not answer and get")) no new jobs. If this lasts, "
                + "check the \(inflected("machine", "machines")) and the network.\(consequence)"
        case .nodeCertificateExpired, .ownCertificateExpiring:
            let when = reason.numbers["notAfterUnixSeconds"].map { " " + moment($0) } ?? ""
            let state = severity == .critical ? "expired\(when), so the other agents refuse it" : "expires\(when)"
            return "The certificate of \(node) \(state): renew it with 'godwit ca renew FILE' and replace the "
                + "node's identity file; the agent needs no restart."
        case .tooFewVoters:
            let risk =
                count("voters") == 1 ? "only 1 votes, and its loss stops the cluster" : "only \(count("voters")) vote"
            return
                "\(count("namedVoters")) nodes are named as voters, but \(risk): \(nodeList) \(inflected("is", "are")) not "
                + "available. Bring \(inflected("it", "them")) back, or name other nodes with `godwit access voters`."
        case .drainBlocked:
            return "Node \(node) is being drained, but '\(job)' cannot leave it. \(detail) Cancel the job with "
                + "`godwit job cancel \(job)`, or keep it there with `godwit node undrain \(node)`."
        case .drainDelayed:
            return "Node \(node) is being drained, and '\(job)' is still there: its last migration failed and will be "
                + "retried. The reason was: \(detail.hasSuffix(".") ? detail : detail + ".")"
        case .deadlineAtRisk:
            return "Job '\(job)' is expected to miss its deadline; `godwit job explain --all \(job)` says why."
        case .restoreStuck: return "Job '\(job)' is waiting to be restored from its checkpoint. \(detail)"
        case .moreProblems: return "\(count("problems")) more problems are not listed."
        default: return detail
        }
    }

    private var failureToleranceText: String {
        switch count("spareVoters") {
        case 0: "If a voter fails now, the cluster loses its quorum."
        case 1: "The cluster tolerates the failure of 1 more voter."
        case let spare: "The cluster tolerates the failure of \(spare) more voters."
        }
    }

    /// The nodes as `a, b and c`.
    ///
    /// At most five are named, and the rest are counted.
    private var nodeList: String {
        var shown = nodes.prefix(5).map(\.rawValue)
        if nodes.count > 5 { shown.append("\(nodes.count - 5) others") }
        guard let last = shown.popLast() else { return "" }
        return shown.isEmpty ? last : "\(shown.joined(separator: ", ")) and \(last)"
    }

    private func inflected(_ singular: String, _ plural: String) -> String { nodes.count == 1 ? singular : plural }
    private func name(_ key: String) -> String { reason.names[key] ?? "" }
    private func count(_ key: String) -> Int { reason.numbers[key].flatMap { Int(exactly: $0) } ?? 0 }

    private func durationText(_ key: String) -> String {
        // About 9e9 seconds fit into 64-bit nanoseconds.
        guard let seconds = reason.numbers[key], abs(seconds) < 9e9 else { return "an unknown time" }
        return Duration.seconds(seconds).text
    }
}
