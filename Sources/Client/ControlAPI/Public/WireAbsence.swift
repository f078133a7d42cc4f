import FoundationEssentials

// Wire messages encode a missing value as zero or an empty string. The public types use nil.

extension String {
    var nilIfEmpty: String? { isEmpty ? nil : self }
}

extension Date {
    init?(unlessZero unixSeconds: Double) {
        guard unixSeconds > 0 else { return nil }
        self.init(timeIntervalSince1970: unixSeconds)
    }
}
