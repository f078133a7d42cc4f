internal import ResourceSamples

/// An error that NVIDIA's driver has reported.
package struct XIDError: Sendable, Hashable {
    /// The XID number in NVIDIA's error catalogue.
    package var number: UInt64
    /// The index of the card.
    package var card: Int
    /// The affected MIG instance; nil if the whole card is affected.
    var instance: UInt32?

    package init(_ number: UInt64, card: Int, instance: UInt32? = nil) {
        self.number = number
        self.card = card
        self.instance = instance
    }

    /// Errors that leave the device working, such as a program's invalid memory access.
    ///
    /// The immediate action in NVIDIA's catalogue is `RESTART_APP` or `IGNORE`. XID 45 only reports the cleanup after
    /// another event.
    private static let harmless: Set<UInt64> = [
        8, 11, 13, 25, 31, 32, 37, 38, 39, 40, 41, 43, 44, 45, 60, 63, 66, 67, 68, 69, 70, 71, 72, 75, 76, 77, 80, 82,
        83, 84, 85, 86, 88, 89, 92, 93, 94, 96, 97, 98, 99, 100, 101, 102, 103, 104, 105, 106, 107, 121, 126, 127, 128,
        129, 130, 131, 132, 133, 134, 135, 137, 139, 141, 152, 153, 157, 160, 161,
    ]

    /// Errors for which NVIDIA's catalogue prescribes a device reset, a reboot or (for 48 and 74) a special procedure.
    private static let critical: [UInt64: String] = [
        46: "stopped processing", 48: "double-bit ECC error", 62: "microcontroller halt",
        64: "memory remapping failed", 74: "NVLink error", 79: "fallen off the bus", 95: "uncontained memory error",
        109: "context switch timeout", 110: "security fault", 119: "GSP timeout", 120: "GSP error",
        136: "link training failed", 140: "unrecovered ECC error", 143: "initialization error",
        151: "key rotation error", 155: "NVLink error", 156: "resource retirement", 158: "fatal timeout",
    ]

    var text: String { "XID \(number)" + (Self.critical[number].map { ", \($0)" } ?? "") }

    /// Whether the error makes this device unusable for jobs.
    ///
    /// For an XID that is neither in `harmless` nor in `critical`, the driver's recovery action decides.
    func isCritical(for device: DeviceSample) -> Bool {
        guard device.vendor == .nvidia, device.card == card, !Self.harmless.contains(number) else { return false }
        if let instance, let deviceInstance = device.slice?.instance, instance != deviceInstance { return false }
        return Self.critical[number] != nil || device.recovery != .nothing && device.recovery != .drain
    }
}
