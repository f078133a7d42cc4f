package import JobModel

/// Why a node cannot restore a memory image that was taken on another node.
///
/// A program may have detected any CPU feature and rely on it, so the destination must have all features of the source.
/// An older kernel usually works, so it excludes a node only for a live migration, where the job can stay where it is.
package enum PlatformMismatch: Sendable, Equatable {
    /// The CPU architecture differs.
    case architecture(String, wanted: String)
    /// The page size differs.
    case pages(Int, wanted: Int)
    /// The CPU lacks these features.
    case processor(missing: [String])
    /// The XSAVE area, in which a processor saves its registers, has another size.
    ///
    /// A larger one is unsafe too: glibc measures the area once, and later saves registers into a buffer of that size.
    case state(Int, wanted: Int)
    /// CRIU is missing, or older than the version that wrote the image.
    case criu(NodePlatform.Version?, wanted: NodePlatform.Version?)
    /// The kernel is older.
    case kernel(NodePlatform.Version, wanted: NodePlatform.Version)

    /// The stable identifier used in the details of a `Reason`.
    var code: String {
        switch self {
        case .architecture: "architecture"
        case .pages: "pageSize"
        case .processor, .state: "processor"
        case .criu: "criu"
        case .kernel: "kernel"
        }
    }

    /// The phrase that follows one node's name in a message.
    package var text: String {
        switch self {
        case .architecture(let found, let wanted):
            "has \(found) processors, and the job's memory image is for \(wanted)"
        case .pages(let found, let wanted):
            "has pages of \(found >> 10) KiB, and the job's memory is in pages of \(wanted >> 10) KiB"
        case .processor(let missing):
            "has processors without \(Self.list(missing)), which the job may be using"
        case .state(let found, let wanted):
            "has processors with an XSAVE area of \(found) bytes, and the job's memory image is for \(wanted)"
        case .criu(nil, _): "has no working CRIU, so it cannot restore a job"
        case .criu(let found?, let wanted):
            "has CRIU \(found), which is older than the \(wanted.map { "\($0)" } ?? "one") that wrote the job's memory image"
        case .kernel(let found, let wanted): "runs kernel \(found), and the job has run under \(wanted)"
        }
    }

    /// The phrase that follows a count of nodes in a message.
    var summary: String {
        switch self {
        case .architecture(_, let wanted): "without \(wanted) processors"
        case .pages(_, let wanted): "without pages of \(wanted >> 10) KiB"
        case .processor: "with processors that lack what the job may be using"
        case .state: "with processors whose XSAVE area has another size"
        case .criu: "without a CRIU that is new enough"
        case .kernel(_, let wanted): "with kernels older than \(wanted)"
        }
    }

    /// Whether two blockers have the same `summary`.
    func hasSameSummary(_ other: PlatformMismatch) -> Bool {
        switch (self, other) {
        case (.architecture, .architecture), (.pages, .pages), (.processor, .processor), (.state, .state),
            (.criu, .criu),
            (.kernel, .kernel):
            true
        default: false
        }
    }

    /// The first incompatibility between the source platform `wanted` and the destination platform `found`.
    ///
    /// An older kernel counts only with `isStrict`. Returns nil if the platforms are compatible or either is unknown.
    static func first(from wanted: NodePlatform?, to found: NodePlatform?, isStrict: Bool) -> PlatformMismatch? {
        guard let wanted, let found else { return nil }
        guard found.architecture == wanted.architecture else {
            return .architecture(found.architecture, wanted: wanted.architecture)
        }
        guard found.pageBytes == wanted.pageBytes else { return .pages(found.pageBytes, wanted: wanted.pageBytes) }
        guard let criu = found.criu else { return .criu(nil, wanted: wanted.criu) }
        if let minimum = wanted.criu, criu < minimum { return .criu(criu, wanted: minimum) }
        // Skip the comparison if the node reports no CPU features.
        if !found.features.isEmpty {
            let missing = wanted.features.subtracting(found.features)
            if !missing.isEmpty { return .processor(missing: missing.names(architecture: wanted.architecture)) }
        }
        if found.stateSize > 0, wanted.stateSize > 0, found.stateSize != wanted.stateSize {
            return .state(found.stateSize, wanted: wanted.stateSize)
        }
        if isStrict, let kernel = found.kernel, let minimum = wanted.kernel, kernel < minimum {
            return .kernel(kernel, wanted: minimum)
        }
        return nil
    }

    /// Joins names, and abbreviates a long list.
    private static func list(_ names: [String]) -> String {
        guard names.count > 4 else { return names.joined(separator: ", ") }
        return names.prefix(3).joined(separator: ", ") + " and \(names.count - 3) more"
    }
}
