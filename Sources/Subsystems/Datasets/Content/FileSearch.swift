import ClusterState
import DatasetFiles
import JobModel

/// Finds the files to withdraw in the manifests of a dataset, including copies under other names.
///
/// The "named" files are those that the user has listed for withdrawal. Copies are matched by content only if no other
/// file of the same version has that content, because unrelated files can be identical, such as the label files of two
/// patients.
struct FileSearch {
    /// The minimum size of a fingerprinted file.
    ///
    /// A fingerprint is a digest prefix that recognizes a withdrawn file in later uploads. Fingerprints are replicated
    /// to every site, and the content of a smaller file could be guessed from its fingerprint.
    private static let fingerprintedSize: Int64 = 1024

    private let paths: Set<String>
    private var foundPaths: Set<String> = []
    /// The digests of the named files.
    private var digests: Set<String> = []
    /// The digests of the named files that are large enough for a fingerprint.
    private var largeFileDigests: Set<String> = []
    /// The digests that an unnamed file of the same version has too.
    private var sharedDigests: Set<String> = []

    /// `paths` are files or folders.
    init(paths: [String]) {
        self.paths = Set(paths.map { String(absolute($0, from: "/").unicodeScalars.dropFirst()) })
    }

    /// The paths that no manifest had.
    var unmatchedPaths: [String] { paths.subtracting(foundPaths).sorted() }

    /// Collects the digests of the named files; call it for every manifest before ``matches(_:)``.
    mutating func collectDigests(from manifest: Manifest) {
        var namedDigests = Set<String>()
        var otherDigests = Set<String>()
        for entry in manifest.entries {
            if paths.contains(entry.path) { foundPaths.insert(entry.path) }
            guard entry.size > 0 else { continue }
            if isNamed(entry.path) {
                namedDigests.insert(entry.content)
                if entry.size >= Self.fingerprintedSize { largeFileDigests.insert(entry.content) }
            } else {
                otherDigests.insert(entry.content)
            }
        }
        digests.formUnion(namedDigests)
        sharedDigests.formUnion(namedDigests.intersection(otherDigests))
    }

    func matches(_ entry: Manifest.Entry) -> Bool {
        isNamed(entry.path) || isCopy(entry) && !sharedDigests.contains(entry.content)
    }

    /// Whether an entry has the same content as a named file.
    func isCopy(_ entry: Manifest.Entry) -> Bool { entry.isFile && digests.contains(entry.content) }

    /// The first 64 bits of a digest.
    static func fingerprint(_ digest: String) -> UInt64? { UInt64(digest.prefix(16), radix: 16) }

    /// The fingerprints of the files that match by content.
    ///
    /// The list may exceed the limit by one entry, which tells the receiver that there were too many files.
    var fingerprints: [String] {
        largeFileDigests.subtracting(sharedDigests).prefix(WithdrawnFiles.limits.withdrawal + 1).map {
            String($0.prefix(16))
        }
    }

    private func isNamed(_ path: String) -> Bool {
        sequence(first: path) { Manifest.split($0).folder }.contains(where: paths.contains)
    }
}

extension Dataset {
    /// Throws if a new manifest may bring back files that were withdrawn.
    func refuseWithdrawnFiles(in manifest: Manifest) throws {
        let remedy = "delete the withdrawn files at the source, or add --allow-withdrawn"
        let withdrawnFingerprints = Set(withdrawnFiles?.fingerprints ?? [])
        for file in manifest.entries where !withdrawnFingerprints.isEmpty && file.isFile {
            guard let fingerprint = FileSearch.fingerprint(file.content), withdrawnFingerprints.contains(fingerprint)
            else { continue }
            throw ContentError("a file was withdrawn from this dataset before; \(remedy)", path: file.path)
        }
        if let identicalVersion = versions.last(where: { $0.content.manifest == manifest.digest }),
            identicalVersion.isWithdrawn
        {
            throw ContentError("these are the files of \(identicalVersion.id), which was withdrawn; \(remedy)")
        }
        if withdrawnFiles?.isIncomplete == true {
            throw ContentError(
                "too many files were withdrawn to recognise them all; check that the source has none of them, "
                    + "and add --allow-withdrawn"
            )
        }
    }
}
