package import JobModel
import StateCore

/// A source of images that administrators trust; once there is a rule, jobs can use no other source.
package struct ImageRule: Sendable, Codable, Hashable {
    /// `HOST[:PORT][/PATH]` of a registry, or an absolute path on the nodes; it covers everything below it.
    ///
    /// The scopes `builds`, `dataset://NAME` and `dataset://*` cover images that are stored as datasets.
    package let scope: String
    /// The public key that must have signed each image: a sigstore key in PEM, or OpenPGP keys in ASCII armor.
    package let key: String?
    /// The base URL of the OpenPGP signatures; nil uses the location in each node's `registries.d` configuration.
    package let signatures: String?
    /// The least severity that a scan must not have found; nil if the rule needs no scan.
    package var refusedSeverity: ImageScan.Severity?

    /// Creates a rule without validating it; `AccessPolicy` validates it when it is added.
    package init(_ scope: String, key: String? = nil, signatures: String? = nil) {
        self.scope = scope
        self.key = key
        self.signatures = signatures
    }

    /// Whether signatures are in sigstore's format, and stored in the registry beside the image.
    package var usesSigstore: Bool { key?.hasPrefix("-----BEGIN PUBLIC KEY-----") == true }

    private var isPath: Bool { scope.hasPrefix("/") }

    fileprivate func covers(_ image: JobSpecification.ImageSource) -> Bool {
        switch image {
        case .registry(let reference):
            guard !isPath, !isForDatasets, let name = RegistryName(reference) else { return false }
            return NodePath(scope).contains(NodePath("\(name.domain.lowercased())/\(name.repository)"))
        case .ociFolder(let path, _), .ociArchive(let path, _), .rootFolder(let path), .rootArchive(let path):
            return isPath && NodePath(scope).contains(NodePath(path))
        case .dataset: return false
        }
    }

    fileprivate func check() throws(Refusal) {
        if isForDatasets { return try checkDatasetScope() }
        guard refusedSeverity == nil else {
            throw Refusal(.invalid, "Only images in datasets are scanned. Leave --refuse out.")
        }
        let name = RegistryName("docker://\(scope)/x/image")
        let isRegistry =
            name.map { "\($0.domain)/\($0.repository)" } == "\(scope.lowercased())/x/image"
            && scope == scope.lowercased() && name?.repository.contains(":") == false
        let path = NodePath(scope)
        guard isPath ? path.text == scope : isRegistry,
            path.hasNoDotComponents, scope.utf8.count <= AccessPolicy.pathLimit, scope.utf8.allSatisfy({ $0 >= 0x20 })
        else {
            throw Refusal(
                .invalid,
                "Write a registry with an optional path and without a tag, such as docker.io/library, or an absolute "
                    + "path on the nodes. Leave out a slash at the end."
            )
        }
        if let key {
            guard !isPath else {
                throw Refusal(.invalid, "Only images in a registry have signatures. Leave --key out.")
            }
            guard usesSigstore || key.hasPrefix("-----BEGIN PGP PUBLIC KEY BLOCK-----"), !key.contains("PRIVATE KEY"),
                key.utf8.count <= 32 << 10
            else {
                throw Refusal(
                    .invalid,
                    "Give a public key of at most 32 KiB: cosign.pub, or the output of `gpg --export --armor`."
                )
            }
        }
        guard let signatures else { return }
        guard key != nil, !usesSigstore else {
            throw Refusal(.invalid, "Only OpenPGP signatures are published at a URL. Leave --signatures out.")
        }
        guard ["https://", "http://", "file:///"].contains(where: signatures.hasPrefix),
            signatures.utf8.count <= AccessPolicy.pathLimit, signatures.utf8.allSatisfy({ (0x21...0x7e).contains($0) })
        else { throw Refusal(.invalid, "Write a URL that begins with https://, http:// or file:///.") }
    }
}

extension AccessDenial {
    /// The denial for a node that cannot check the image rules because it lacks the job's record.
    package static let unknownImage = AccessDenial(
        "The image rules cannot be checked, because this node does not know the job yet.",
        remedy: "Try again."
    )
}

extension AccessPolicy {
    private static let imageRuleLimit = 64

    /// The trusted sources of images, sorted by scope; none means that every image is allowed.
    package var imageRules: [ImageRule] { images }

    /// The most specific rule that allows a job's image; nil when no rule is needed.
    ///
    /// `isBuilt` says whether a build job made the image. Its scan is not checked here.
    package func imageRule(for job: JobSpecification, isBuilt: Bool = false) throws(AccessDenial) -> ImageRule? {
        // A separate setting governs jobs on the host's root file system, and a function backed by a service has no
        // container.
        guard !images.isEmpty, !job.runsOnNodeFiles, job.execution.hasImage, job.image.nodeProgramNames == nil else {
            return nil
        }
        if let name = job.imageDataset?.name, let rule = rule(forImageIn: name, isBuilt: isBuilt) { return rule }
        let isUpload = job.files.imageDigest != nil
        if !isUpload, let rule = images.last(where: { $0.covers(job.image) }) { return rule }
        let image = isUpload ? "An uploaded image" : "The image \(job.image.name)"
        let scopes = images.prefix(10).map(\.scope).joined(separator: ", ") + (images.count > 10 ? " and others" : "")
        throw AccessDenial(
            "\(image) matches no image rule; the rules allow only \(scopes).",
            remedy: "Use an image from there, or ask an administrator for `godwit access images add`."
        )
    }

    /// Throws unless the rules allow the image of each step of a job.
    ///
    /// An image in a dataset may not exist yet, so it passes as built here, and is checked again when it is pinned.
    package func checkImages(of job: JobSpecification) throws(AccessDenial) {
        var step = job
        for image in job.images {
            step.image = image
            _ = try imageRule(for: step, isBuilt: true)
        }
    }

    mutating func set(_ rule: ImageRule) throws(Refusal) -> String {
        try rule.check()
        let others = imageRules.filter { $0.scope != rule.scope }
        guard others.count < Self.imageRuleLimit else {
            throw Refusal(.exhausted, "There are \(Self.imageRuleLimit) image rules; replace several by a wider one.")
        }
        images = (others + [rule]).sorted { $0.scope < $1.scope }
        let scan = rule.refusedSeverity.map { " if their scan has no finding from \($0) upwards" } ?? ""
        return "Images from \(rule.scope) are allowed\(rule.key == nil ? scan : " if they are signed")."
    }

    mutating func removeImageRule(_ scope: String) throws(Refusal) -> String {
        let others = imageRules.filter { $0.scope != scope }
        guard others.count < imageRules.count else {
            throw Refusal(
                .notFound,
                "There is no image rule for '\(scope.prefix(200))'; `godwit access show` has the list."
            )
        }
        images = others
        return "The image rule for \(scope) is removed\(others.isEmpty ? ", so every image is allowed" : "")."
    }
}
