import JobModel
import ControlMessages
import Transport

extension WireDocument {
    /// The document's attachments by purpose and path; throws `RPCFailure` for an invalid one.
    func attachments() throws -> [JobSpecification.LocalFileKind: [String: FileAttachment]] {
        var attachmentsByNeed: [JobSpecification.LocalFileKind: [String: FileAttachment]] = [:]
        for enclosure in enclosures {
            let variables = enclosure.variables.map { JobSpecification.EnvironmentVariable(name: $0, value: $1) }
            let areValid = variables.allSatisfy {
                !$0.name.isEmpty && !$0.name.contains("=") && !($0.name + $0.value).utf8.contains(0)
            }
            guard enclosure.need == .variables ? areValid : JobFiles.isDigest(enclosure.sha256) else {
                throw RPCFailure(
                    .invalid,
                    "the attachment \(enclosure.path) has an invalid checksum or environment variable; check the file"
                )
            }
            let need: JobSpecification.LocalFileKind =
                enclosure.need == .variables ? .variables : enclosure.need == .image ? .image : .input
            attachmentsByNeed[need, default: [:]][enclosure.path] =
                need == .variables
                ? .variables(variables)
                : .upload(
                    digest: enclosure.sha256,
                    isFolder: enclosure.isFolder,
                    isExecutable: enclosure.isExecutable,
                    contentDigest: JobFiles.isDigest(enclosure.contentSha256) ? enclosure.contentSha256 : nil
                )
        }
        return attachmentsByNeed
    }
}
