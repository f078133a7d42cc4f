import ClusterState
import JobModel
import Transport

extension ClusterState {
    func offers(_ place: CallPlace, to account: AccountID) -> Bool {
        place == .cluster || nodes.remotePlaces(for: shares.effectiveSettings(of: account)).contains(place)
    }

    /// Whether a new call of the function would be restricted to sites, as it is by the dataset of its image.
    func restrictsCalls(of function: JobSpecification, for owner: UserID, at time: Timestamp) -> Bool {
        function.usesDatasets && (try? pins(of: function, for: owner, at: time))?.sites != nil
    }

    /// Refuses a function whose calls could run nowhere, and returns warnings about the places that they cannot use.
    func checkPlaces(
        of function: JobSpecification,
        for owner: UserID,
        isForced: Bool,
        at time: Timestamp
    ) throws -> [String] {
        guard let places = function.function?.runOn else { return [] }
        if case .rootFolder = function.image, function.files.imageDigest == nil {
            throw RPCFailure(.invalid, "`runOn`: a folder of a node cannot be an image in AWS; name an archive instead")
        }
        let account = function.scheduling.account ?? AccountID(rawValue: owner.rawValue)
        let hasSites = shares.effectiveSettings(of: account).sites != nil
        let isRestricted = restrictsCalls(of: function, for: owner, at: time)
        let missing = places.filter { isRestricted ? $0 != .cluster : !offers($0, to: account) }
        var warnings: [String] = []
        if !missing.isEmpty {
            let remedy =
                isRestricted
                ? "the image may not leave its sites, so use another image or only the cluster"
                : hasSites
                    ? "the account may use only its own sites" : "an administrator enables that with `aws.monthBudget`"
            let titles = missing.map(\.title).joined(separator: " or ")
            let problem = "calls of account '\(account)' cannot go to \(titles); \(remedy)"
            guard isForced || missing != places else { throw RPCFailure(.conflict, problem) }
            warnings.append(problem)
        }
        if places.contains(.cluster), function.objective == nil {
            warnings.append("without `objective.deadline` no call is late, so calls wait for the cluster")
        }
        return warnings
    }
}
