import FoundationEssentials

// The wire says "none" with zero or an empty text; the public types say it with nil.

extension String {
    var unlessEmpty: String? { isEmpty ? nil : self }
}

extension Date {
    init?(unlessZero unixSeconds: Double) {
        guard unixSeconds > 0 else { return nil }
        self.init(timeIntervalSince1970: unixSeconds)
    }
}
