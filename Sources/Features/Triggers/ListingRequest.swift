import AccessRules
import ClusterState
import Functions
import JobModel

/// A request to list the source (a folder, bucket or DICOM server) of one function's trigger.
struct ListingRequest: Sendable, Codable {
    var function: JobID
    var owner: UserID
    /// The Unix user to list as, or nil if the owner may use any path.
    var account: UnixUser?
    var trigger: FunctionTrigger
    /// The function's account, if the function is isolated.
    var isolatedAccount: AccountID?

    var isolatedOwner: PeerGroup? { isolatedAccount.map { PeerGroup(account: $0, user: owner) } }
}

/// The result of a listing.
struct SourceListing: Sendable {
    /// The most entries that one listing looks at.
    static let entryLimit = 1_000_000

    var objects: [SourceObject] = []
    var summary = ListingSummary()

    /// Counts an object that is still being written.
    ///
    /// `delay` is the time until it counts as finished, or nil if waiting alone is not enough.
    mutating func addUnfinished(settlingIn delay: Duration?) {
        summary.unfinishedCount += 1
        if let delay { summary.settlesIn = min(summary.settlesIn ?? delay, delay) }
    }

    /// Whether a file name is hidden, or is a temporary name that programs use until a transfer is complete.
    static func isTemporary(_ name: some StringProtocol) -> Bool {
        let bytes = name.utf8
        return bytes.first == UInt8(ascii: ".") || bytes.starts(with: "~$".utf8)
            || temporarySuffixes.contains { bytes.suffix($0.count).elementsEqual($0) }
    }

    private static let temporarySuffixes = ["~", ".tmp", ".TMP", ".part", ".partial", ".filepart", ".crdownload"]
        .map { Array($0.utf8) }
}

/// Why a source cannot be listed; the message never contains a file name, which could be sensitive.
struct ListingError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    static let tooManyEntries = ListingError(
        "the source has more than \(SourceListing.entryLimit) entries; move or delete those that have been processed"
    )
}
