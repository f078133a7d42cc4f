extension JobSpecification {
    /// Runs the job once for each index.
    package struct TaskArray: Sendable, Codable, Equatable {
        package var indices: TaskIndices
        /// The maximum number of tasks that run at once; nil means as many as fit.
        package var atOnce: Int?

        package init(indices: TaskIndices, atOnce: Int? = nil) {
            self.indices = indices
            self.atOnce = atOnce
        }
    }

    /// Runs the job repeatedly, like a CronJob of Kubernetes.
    package struct Schedule: Sendable, Codable, Equatable {
        /// The catch-up policy, which says how many missed runs are started late: none, one or all.
        package enum MissedRunPolicy: String, Sendable, Codable, CaseIterable {
            case skip, once, all
        }

        /// The concurrency policy, which applies to a run that is due before the previous one has ended.
        package enum OverlapPolicy: String, Sendable, Codable, CaseIterable {
            case skip, wait, allow, replace
        }

        /// The cron line or interval as the user wrote it; see ``Recurrence``.
        package var when: String
        /// The IANA name of the time zone; nil is UTC.
        package var zone: String?
        package var missed = MissedRunPolicy.once
        /// How late a run may be before it counts as missed.
        package var missedAfter = Duration.seconds(60)
        package var overlap = OverlapPolicy.skip

        package init(when: String) { self.when = when }
    }

    /// Another job that must reach a state before this one starts.
    package struct Dependency: Sendable, Codable, Equatable {
        /// The required outcome; a cancellation counts as a failure.
        package enum Condition: String, Sendable, Codable, CaseIterable {
            case success, failure, end
            /// The service has a ready instance, or is scaled to zero and wakes on demand.
            case ready
            /// The job has started, or has ended without starting.
            case start
        }

        /// A name or an ID, with `[17]` for a task.
        package var job: String
        package var on: Condition

        package init(job: String, on: Condition = .success) {
            self.job = job
            self.on = on
        }
    }

    /// What a job does when one of its dependencies can no longer be met.
    package enum UnmetDependencyPolicy: String, Sendable, Codable, CaseIterable {
        case cancel, wait
    }

    /// Whether the job is an array or a schedule, has dependencies, or has a delayed start.
    package var hasFlow: Bool { array != nil || startsOnEvent || startsHeld || notBefore != nil }

    /// Whether a schedule or a dependency starts the job, in which case its inputs need not exist at submission.
    package var startsOnEvent: Bool { schedule != nil || !after.isEmpty }

    /// A copy without dependencies or start conditions, for an exported checkpoint.
    package var standalone: JobSpecification {
        var result = self
        result.name = nameAsLabel
        result.after = []
        result.ifNever = nil
        for key in StartKey.allCases { result.extraKeys[key.rawValue] = nil }
        return result
    }

    /// The name as a DNS label: `sweep-17` for the task `sweep[17]`, or `etl-load` for the workflow job `etl.load`.
    var nameAsLabel: String {
        String(name.split { "[].".contains($0) }.joined(separator: "-").suffix(63).drop { $0 == "-" })
    }
}

/// Splits `sweep[17]` into `sweep` and 17, or returns nil if the reference has no index.
package func splitIndex(_ reference: String) -> (parent: String, index: Int)? {
    guard reference.last == "]", reference.utf8.count <= 200, let open = reference.lastIndex(of: "["),
        let index = UInt32(reference[open...].dropFirst().dropLast())
    else { return nil }
    return (String(reference[..<open]), Int(index))
}

/// Splits `sweep[5-10]` into `sweep` and the indices, or returns nil unless the reference ends with a range or list.
package func splitRange(_ reference: String) throws(QuantityTextError) -> (parent: String, indices: TaskIndices)? {
    guard reference.last == "]", let open = reference.lastIndex(of: "["),
        reference[open...].contains(where: { "-,".contains($0) })
    else { return nil }
    return (String(reference[..<open]), try TaskIndices(text: String(reference[open...].dropFirst().dropLast())))
}

extension JobSpecification {
    /// Whether the array's tasks reuse containers.
    ///
    /// This is stored outside ``array``, because a task's specification has no array.
    package var reusesContainer: Bool {
        get { extraKeys["array.reuse"] != nil }
        set { extraKeys["array.reuse"] = newValue ? ExtraKey("true", version: 10, isPrivate: false) : nil }
    }
}
