internal import AccessRules
internal import FoundationEssentials
internal import LinuxSystem

// Signatures are checked by skopeo, with a policy that is written for each pull: see containers-policy.json(5).
extension ImageRule {
    private struct Requirement: Encodable {
        let type: String
        let keyType: String?
        let keyData: Data
        let signedIdentity: [String: String]
    }

    /// Writes the policy into a folder, and returns skopeo's global options; none when no signature is required.
    func skopeoOptions(in folder: String) throws -> [String] {
        guard let key else { return [] }
        let requirement = Requirement(
            type: usesSigstore ? "sigstoreSigned" : "signedBy",
            keyType: usesSigstore ? nil : "GPGKeys",
            keyData: Data(key.utf8),
            // The signatures of cosign name a repository and no tag.
            signedIdentity: ["type": usesSigstore ? "matchRepository" : "matchRepoDigestOrExact"]
        )
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        try FileSystem.writePlain(Array(try encoder.encode(["default": [requirement]])), to: folder + "/policy.json")
        let options = ["--policy", folder + "/policy.json"]
        // The registries.d file is written as JSON, which is valid YAML. It uses the old key "sigstore" instead of
        // "lookaside", because every skopeo version understands the old key.
        let storage: Data
        if usesSigstore {
            storage = try encoder.encode(["default-docker": ["use-sigstore-attachments": true]])
        } else if let signatures {
            storage = try encoder.encode(["default-docker": ["sigstore": signatures]])
        } else {
            return options
        }
        try FileSystem.createFolder(folder + "/registries.d", mode: 0o700)
        try FileSystem.writePlain(Array(storage), to: folder + "/registries.d/default.yaml")
        return options + ["--registries.d", folder + "/registries.d"]
    }

    /// The error for an image that skopeo has rejected under this rule; nil when it failed for another reason.
    func rejection(of reference: String, in error: ContainerError) -> ContainerError? {
        guard key != nil, let complaint = error.details, let mark = complaint.firstRange(of: "Source image rejected: "),
            [nil, .interrupted].contains(RegistryFault(error))
        else { return nil }
        // Keep only the text before the next colon, after which skopeo prints all of the signature's fields.
        let cause = complaint.suffix(from: mark.upperBound).split(separator: ": ").first?.prefix {
            !"\"\n".contains($0)
        }
        return ContainerError(
            .pathRefused,
            "The image rule for \(scope) requires a signature, and \(reference) has no valid one "
                + "(\((cause ?? "").prefix(200))).",
            remedy: complaint.contains("sigstore disabled")
                ? "Install a skopeo that supports sigstore on this node; that of Debian 12 does not."
                : "Have the image signed with the rule's key, which `godwit access show -o json` prints.",
            details: complaint
        )
    }
}
