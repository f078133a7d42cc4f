import JobModel

// The history of a service.
extension JobEvent {
    static func versionAdded(_ version: ServiceStatus.Version) -> Self {
        let cause =
            switch version.cause {
            case .applied: "was applied by \(version.by)"
            case .restarted: "is a restart by \(version.by)"
            case .secretChanged(let name): "follows a change of the secret '\(name)'"
            case .delivered(let commit): "has the image of commit \(commit.prefix(12))"
            }
        let sentence = "Version \(version.number) \(cause)."
        return Self(.admitted, code: "versionAdded", user: version.by, sentence, ["version": Double(version.number)])
    }

    static func versionDropped(_ version: Int) -> Self {
        Self(
            .completed,
            "Version \(version) is no longer kept; a service keeps its last \(ServiceStatus.versionLimit)."
        )
    }

    static func promoted(_ version: Int, by user: UserID?) -> Self {
        let sentence = "Version \(version) was promoted \(user.map { "by \($0)" } ?? "automatically")."
        return Self(.admitted, code: "promoted", user: user, sentence, ["version": Double(version)])
    }

    static func rolledBack(to version: Int, by user: UserID) -> Self {
        let sentence = "\(user) began a rollback to version \(version)."
        return Self(.restarted, code: "rolledBack", user: user, sentence, ["version": Double(version)])
    }

    static func updateFinished(_ version: Int, in duration: Duration, isRollback: Bool) -> Self {
        Self(
            .started,
            code: "updateFinished",
            "Version \(version) is stable; the \(isRollback ? "rollback" : "rollout") took \(duration.text).",
            ["version": Double(version), "totalSeconds": duration.inSeconds]
        )
    }

    static func updateFailed(
        _ version: Int,
        of name: String,
        _ failure: UpdateFailure,
        rollsBackTo stable: Int?
    ) -> Self {
        let next =
            stable.map { "It is rolled back to version \($0)." }
            ?? "The update is paused: apply a corrected file, or run `godwit service rollback \(name)`."
        return Self(
            .warned,
            code: "updateFailed",
            "Version \(version) failed. \(failure.message) \(next)",
            ["version": Double(version), "rollbackVersion": stable.map(Double.init)]
        )
    }

    static func failedWithoutFallback(_ version: Int, of name: String, _ failure: UpdateFailure) -> Self {
        Self(
            .warned,
            code: "updateFailed",
            "Version \(version) failed. \(failure.message) Its instances keep trying; see "
                + "`godwit service logs \(name)`, and apply a corrected file.",
            ["version": Double(version)]
        )
    }

    static func instanceBoundsChanged(to bounds: ServiceSettings.Instances, by user: UserID) -> Self {
        let count =
            switch bounds {
            case .everyNode: "one on every node"
            case .range(let minimum, let maximum): minimum == maximum ? "\(minimum)" : "\(minimum) to \(maximum)"
            }
        return Self(.resized, code: "boundsChanged", user: user, "\(user) set its instances to \(count).")
    }

    static func scaled(
        from before: ServiceStatus,
        to desired: Int,
        guarantee: VCPUCount,
        _ cause: ServiceCommand.ScalingCause,
        _ target: ScalingTarget?
    ) -> Self {
        let why: String =
            switch (cause, target) {
            case (.idle, _): ": it gets no requests"
            case (.request, _): ": a request waits"
            case (.measured(let value), _) where !(value > 0 && value < 1e9): ""
            case (.measured(let value), .latency(let limit, _)?):
                ": its latency is \(Int(saturating: value * 1000)) ms, and its objective \(Int(limit.inSeconds * 1000)) ms"
            case (.measured(let value), .requestsInFlight?):
                ": each instance has \(value.text(decimals: 1)) requests in flight"
            case (.measured(let value), _): ": its instances use \(Int(saturating: value * 100)) % of their vCPUs"
            }
        let what =
            desired == before.desired
            ? "Each instance is guaranteed \(guarantee) vCPUs" : "Scaled from \(before.desired) to \(desired) instances"
        return Self(
            .resized,
            code: "scaled",
            "\(what)\(why).",
            ["instanceCount": Double(desired), "guaranteeVCPUs": guarantee.rawValue]
        )
    }

    static func scalingLimited(_ limit: ScalingLimit) -> Self { Self(.warned, code: "scalingLimited", limit.message) }

    static func serviceRemoving(by user: UserID) -> Self {
        Self(.warned, code: "removing", user: user, "Is being removed by \(user); its instances finish their requests.")
    }

    static func serviceRemoved(by user: UserID) -> Self { Self(.cancelled, "Removed by \(user).") }
}

// The history of an instance.
extension JobEvent {
    static func instanceAdded(to service: String, version: Int) -> Self {
        Self(
            .admitted,
            code: "instanceAdded",
            "It runs version \(version) of service '\(service)'.",
            ["version": Double(version)]
        )
    }

    static func ready(after duration: Duration) -> Self {
        Self(
            .started,
            code: "ready",
            "It is ready, \(duration.text) after its start.",
            ["readySeconds": duration.inSeconds]
        )
    }

    static func notReady(_ problem: String) -> Self {
        Self(.warned, code: "notReady", "Its readiness check failed: \(JobChange.clause(String(problem.prefix(300)))).")
    }

    static func livenessFailed(_ problem: String) -> Self {
        Self(.warned, code: "notAlive", "Its liveness check failed: \(JobChange.clause(String(problem.prefix(300)))).")
    }

    static func instanceRestarts(in delay: Duration, because why: String) -> Self {
        Self(
            .restarted,
            "\(why) It restarts \(delay > .zero ? "in \(delay.text)" : "now").",
            ["delaySeconds": delay.inSeconds]
        )
    }

    static func startsCold(because why: String) -> Self {
        Self(.restarted, code: "coldStart", "\(why) It starts without its checkpoint.")
    }

    static func retired(to purpose: InstanceStatus.Retirement.Purpose?) -> Self {
        guard let purpose else { return Self(.admitted, code: "reinstated", "It gets requests again.") }
        let next = purpose == .sleep ? "goes to sleep" : "is stopped"
        return Self(.suspended, code: "retired", "It gets no new requests, and \(next) when the others have finished.")
    }

    static func replaced(because cause: String) -> Self {
        Self(.suspended, code: "retired", "It is replaced, because \(cause).")
    }

    static let instanceStopped = Self(.completed, "Stopped: its service no longer needs it.")

    static func asleep(with entry: CatalogEntry) -> Self {
        Self(.suspended, code: "asleep", "It sleeps in checkpoint \(entry.generation) until the next request.")
    }

    static func workspaceRequested(awake: Bool, by user: UserID) -> Self {
        guard awake else { return Self(.suspended, code: "workspaceStopped", user: user, "Stopped by \(user).") }
        return Self(.admitted, code: "workspaceOpened", user: user, "Opened by \(user).")
    }

    static let wakesToStop = Self(.queued, code: "woken", "It is woken to get its stop signal.")

    static func woken(from generation: CheckpointGeneration) -> Self {
        Self(.queued, code: "woken", "It wakes from checkpoint \(generation).")
    }
}

extension UpdateFailure {
    /// A message that describes the failure.
    package var message: String {
        switch self {
        case .noProgress(let duration, let cause): "No further instance became ready in \(duration.text). \(cause)"
        case .restarts(let count, let cause): "An instance was restarted \(count) times. \(cause)"
        case .errors(let new, let old):
            "\((new * 100).text(decimals: 1)) % of its requests failed, against \((old * 100).text(decimals: 1)) % of "
                + "the other versions'."
        }
    }
}

extension ScalingLimit {
    /// Why scaling does not help, and what would.
    package var message: String {
        switch self {
        case .singleThread:
            "More CPU will not help: one thread uses a whole CPU. Allow more instances, or use more threads."
        case .notCPUBound: "More CPU will not help: its instances wait for something else, such as a database."
        case .maximumInstances: "It has its maximum of instances. Raise that with `godwit service scale`."
        case .noCapacity: "The nodes have no CPU left beside the admitted deadlines. Add a node."
        }
    }
}
