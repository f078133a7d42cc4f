import ClusterState
import JobModel

extension RemoteAttempt {
    /// The time beyond its limit for which an attempt can be billed, while its files are copied.
    private static let transferTime = Duration.seconds(60)

    /// Prices a call in Lambda or in Batch.
    init(_ call: JobSpecification, in place: CallPlace, _ offer: AWSOffer) {
        let gibibytes = Double(call.remoteMemory.rawValue) / 0x1p30
        let vcpus = max(call.resources.cpus.rawValue.rounded(.up), gibibytes / 4)
        let batchPrice = vcpus * offer.batchPrice + Double(call.resources.gpus) * offer.gpuPrice
        let price = place == .lambda ? gibibytes * offer.lambdaPrice : batchPrice
        self.init(price: price, reserved: price * (call.timeLimit(in: place) + Self.transferTime).inSeconds / 3600)
    }
}

extension ClusterState {
    /// The monthly budget for calls in AWS, which is the lowest that a live node offers; nil if none does.
    var remoteBudget: Double? { nodes.filter(\.state.isLive).compactMap(\.awsOffer?.monthBudget).min() }
}
