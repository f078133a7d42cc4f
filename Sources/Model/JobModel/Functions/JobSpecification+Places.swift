// What a call of a function with `runOn` gets in AWS.
extension JobSpecification {
    /// Whether calls of this function may run in AWS.
    package var mayRunRemotely: Bool { function?.runOn?.contains { $0 != .cluster } == true }

    /// Whether this job is a call that is in AWS now.
    package var isRemoteCall: Bool { function?.remotePlace != nil }

    /// The memory that a call gets in AWS.
    package var remoteMemory: ByteCount {
        max(.mebibytes(128), resources.hardMemoryLimit(for: resources.memory) ?? .mebibytes(1024))
    }

    /// How long the program of a call may run in Lambda or in Batch.
    package func timeLimit(in place: CallPlace) -> Duration {
        guard place == .lambda else { return min(scheduling.timeLimit ?? .seconds(3600), CallPlace.batchTimeLimit) }
        let limit = function?.lambdaTimeLimit ?? CallPlace.lambdaTimeLimit
        return min(scheduling.timeLimit ?? limit, limit)
    }
}
