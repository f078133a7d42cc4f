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
