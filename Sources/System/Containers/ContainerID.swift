package import JobModel

/// Identifies a container by its job and incarnation.
///
/// The runc container, the cgroup and the folder are all named with this ID, so two incarnations (runs) of a job never
/// share any of them.
package struct ContainerID: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }

    /// Creates an ID of the form `JOB-INCARNATION`.
    package init(job: JobID, incarnation: Incarnation) { rawValue = "\(job)-\(incarnation)" }

    /// The job and incarnation; nil if the ID does not have that form.
    package var parts: (job: JobID, incarnation: Incarnation)? {
        guard let dash = rawValue.lastIndex(of: "-"), dash != rawValue.startIndex,
            let number = UInt32(rawValue[rawValue.index(after: dash)...])
        else { return nil }
        return (JobID(rawValue: String(rawValue[..<dash])), Incarnation(rawValue: number))
    }

    private static let extraSuffix = ".extra"

    /// The ID of one of this container's init containers or sidecars.
    package func extra(_ name: String) -> ContainerID { ContainerID(rawValue: "\(self).\(name)\(Self.extraSuffix)") }

    /// The main container and the name of an init container or sidecar; nil for any other container.
    var extraParts: (main: ContainerID, name: String)? {
        guard rawValue.hasSuffix(Self.extraSuffix), case let rest = rawValue.dropLast(Self.extraSuffix.count),
            let dot = rest.lastIndex(of: ".")
        else { return nil }
        return (ContainerID(rawValue: String(rest[..<dot])), String(rest[dot...].dropFirst()))
    }

    /// The main container of the same job, which may be this one.
    var main: ContainerID { extraParts?.main ?? self }

    /// Whether the ID is safe as the name of a folder, a cgroup and a runc container.
    ///
    /// It must have 1 to 128 characters of `[A-Za-z0-9_.-]`, and must not start with `.` or `-`.
    var isSafe: Bool {
        guard (1...128).contains(rawValue.utf8.count), rawValue.first != ".", rawValue.first != "-" else {
            return false
        }
        return rawValue.utf8.allSatisfy {
            switch $0 {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"), UInt8(ascii: "."), UInt8(ascii: "-"):
                true
            default: false
            }
        }
    }
}
