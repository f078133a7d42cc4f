package import JobModel
import StateCore

// The rules for images that are stored as datasets. Any user can upload one, so no other scope covers them.
extension ImageRule {
    /// The scope of the images that build jobs have made.
    package static let buildsScope = "builds"
    private static let prefix = JobSpecification.ImageSource.datasetPrefix
    fileprivate static let allDatasetsScope = prefix + "*"

    /// Whether the rule is about images that are stored as datasets.
    package var isForDatasets: Bool { scope == Self.buildsScope || scope.hasPrefix(Self.prefix) }

    /// The one dataset that the scope names, if any.
    package var dataset: DatasetID? {
        guard scope.hasPrefix(Self.prefix),
            let named = DatasetReference(text: String(scope.trimmingPrefix(Self.prefix)))
        else { return nil }
        return named.number == nil ? named.name : nil
    }

    func checkDatasetScope() throws(Refusal) {
        guard dataset != nil || [Self.buildsScope, Self.allDatasetsScope].contains(scope) else {
            throw Refusal(.invalid, "Write \(Self.prefix)NAME without a version, or '\(Self.allDatasetsScope)'.")
        }
        guard key == nil, signatures == nil else {
            throw Refusal(.invalid, "Only images in a registry have signatures. Leave --key and --signatures out.")
        }
    }

    /// Throws unless the image's last scan satisfies the rule.
    package func checkScan(of image: ImageFacts?, named name: String) throws(AccessDenial) {
        guard let refusedSeverity else { return }
        guard let scan = image?.scan, scan.problem == nil else {
            throw AccessDenial(
                "The image \(name) is not scanned, which the image rule for \(scope) requires.",
                remedy: image?.scan?.problem ?? "`godwit image scan \(name)` scans it."
            )
        }
        guard let worst = scan.worst.first, worst.severity >= refusedSeverity else { return }
        throw AccessDenial(
            "The image \(name) has \(worst.advisory) (\(worst.severity)) in \(worst.package), and the image rule for "
                + "\(scope) refuses findings from \(refusedSeverity) upwards.",
            remedy: "Build it with newer packages; `godwit image show \(name)` lists the findings."
        )
    }
}

extension AccessPolicy {
    /// The most specific rule for an image in a dataset, where `isBuilt` says whether a build job made it.
    func rule(forImageIn name: DatasetID, isBuilt: Bool) -> ImageRule? {
        imageRules.first { $0.dataset == name } ?? imageRules.first { isBuilt && $0.scope == ImageRule.buildsScope }
            ?? imageRules.first { $0.scope == ImageRule.allDatasetsScope }
    }

    mutating func setAdvisories(_ name: DatasetID?) -> String {
        advisories = name
        return name.map { "Images are scanned with the advisories in dataset \($0), which every user may read." }
            ?? "Images are no longer scanned."
    }
}
