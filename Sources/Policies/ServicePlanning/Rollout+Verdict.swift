import JobModel
import ClusterState

// Decides when an update is promoted, finished, failed or started.
extension Rollout {
    /// A version has failed once one of its new instances has restarted this many times.
    static let restartLimit = 3
    /// How long a new leader waits before it times out an update, because no instance could start without a leader.
    private static let leaderGrace = Duration.seconds(10)

    /// The command that ends the update's current phase, or nil if the phase continues.
    func phaseTransition(_ matching: Matching) -> ServiceCommand? {
        guard let update = status.update else { return nil }
        let id = service.record.id
        let version = status.target
        let new = matching.keptInstances.filter { $0.instance?.version == version }
        if update.phase != .paused, let failure = failure(of: update, new) {
            return .failUpdate(service: id, version: version, failure: failure, time: now)
        }
        guard !matching.emptySlots.contains(where: { $0.version == version }), new.allSatisfy(isAvailable) else {
            return nil
        }
        switch update.phase {
        case .canary:
            guard let wait = policy.promoteAfter, new.allSatisfy({ now - ($0.instance?.readySince ?? now) >= wait })
            else { return nil }
            return .promoteService(service: id, version: version, by: nil, time: now)
        // If there is no earlier version to return to, a paused update still finishes once its instances are available.
        case .paused where fallbackVersion != nil || new.isEmpty && status.completed.isEmpty: return nil
        case .rolling, .paused:
            let isReplaced = service.instances.allSatisfy {
                $0.instance?.version == version || $0.isAsleep || $0.instance?.isStopping == true
            }
            return isReplaced ? .finishUpdate(service: id, version: version, time: now) : nil
        }
    }

    private func failure(of update: ServiceStatus.Update, _ new: [JobRecord]) -> UpdateFailure? {
        for job in new where job.submitted >= update.began {
            guard let restarts = job.instance?.restarts, restarts >= Self.restartLimit, !isAvailable(job) else {
                continue
            }
            return .restarts(restarts, cause: job.notReadyReason)
        }
        if now - load.collectingSince >= Self.leaderGrace {
            let stuck = new.first {
                !$0.isServing && now - max(update.progressed, $0.stateSince) >= timeout(of: $0)
            }
            if let stuck {
                let lacksCapacity = [
                    .insufficientMemory, .insufficientGPUs, .insufficientVCPUs, .insufficientDisk, .quotaReached,
                    .insufficientLicences,
                ].contains(stuck.waitReason?.code)
                let remedy =
                    lacksCapacity && policy.surge > 0 && fallbackVersion != nil ? " \(UpdatePolicy.surgeRemedy)." : ""
                return .noProgress(after: timeout(of: stuck), cause: stuck.notReadyReason + remedy)
            }
        }
        // Do not judge a rollback by error rates, because the recent errors came from the version that it removes.
        return update.isRollback || fallbackVersion == nil ? nil : errorRateFailure()
    }

    /// How long a new instance may take to become ready.
    ///
    /// A health check with a custom start period can extend this.
    private func timeout(of job: JobRecord) -> Duration {
        guard job.state == .running else { return policy.progressTimeout }
        let periods = [service.settings.readiness, service.settings.liveness].compactMap { $0?.startPeriod }
        return periods.filter { $0 != HealthCheck(.tcp).startPeriod }.reduce(policy.progressTimeout, max)
    }

    /// Fails the update if the new version's error rate in the last minute is clearly above that of the other versions.
    private func errorRateFailure() -> UpdateFailure? {
        // Leave failed versions out of the baseline, because their errors would make the new version look acceptable.
        let failed: [Int?] = status.versions.filter { $0.failure != nil }.map(\.number)
        var new = ServiceLoad.Counts()
        var old = ServiceLoad.Counts()
        for (id, counts) in load.traffic(of: service.record.id, within: ServiceLoad.retention, now: now).byInstance {
            let version = state.job(id)?.instance?.version
            if version == status.target { new = new + counts } else if !failed.contains(version) { old = old + counts }
        }
        return new.isClearlyWorse(than: old) ? .errors(new: new.errorRate, old: old.errorRate) : nil
    }

    /// Starts an update after a secret has changed.
    ///
    /// The secret must be newer than every version, so that a failed update is not repeated.
    func restartForSecret() -> ServiceCommand? {
        guard policy.followsSecrets, status.update == nil, let newest = status.versions.last?.created else {
            return nil
        }
        let owner = service.record.submitter
        let changed = service.record.specification.files.secretNames.first { name in
            state.secrets.secret(name, of: owner).map { newest < $0.time && $0.time <= now } ?? false
        }
        return changed.map { .restartService(service: service.record.id, secret: $0, by: owner, time: now) }
    }
}

extension ServiceLoad.Counts {
    fileprivate var errorRate: Double { requests > 0 ? min(1, Double(errors) / Double(requests)) : 0 }

    /// Whether this error rate is both substantially and significantly higher than the other.
    ///
    /// The rate must be higher by two percentage points and by a factor of two. It must also pass a two-proportion
    /// z-test at four standard deviations, a strict threshold because repeating the test in every pass invites false
    /// alarms.
    func isClearlyWorse(than other: Self) -> Bool {
        guard errors >= 5, other.requests >= 10, errorRate >= max(other.errorRate + 0.02, 2 * other.errorRate) else {
            return false
        }
        let pooled = (self + other).errorRate
        let deviation = (pooled * (1 - pooled) * (1 / Double(requests) + 1 / Double(other.requests))).squareRoot()
        return errorRate - other.errorRate >= 4 * deviation
    }
}

extension JobRecord {
    /// Why an instance is not ready.
    var notReadyReason: String {
        // A queued instance reports its wait reason, unless it is in backoff after a failure.
        let cause = state == .queued && attempts.notBefore == nil ? message : instance?.lastFailure ?? message
        return state == .running && instance?.lastFailure == nil ? "Its readiness check has not passed." : cause
    }
}
