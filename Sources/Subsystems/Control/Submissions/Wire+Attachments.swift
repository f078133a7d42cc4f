import JobModel
import ControlMessages
import Transport

extension WireDocument {
    /// The document's attachments by purpose and path; throws `RPCFailure` for an invalid one.
    func attachments() throws -> [JobSpecification.Need: [String: FileAttachment]] {
        var all: [JobSpecification.Need: [String: FileAttachment]] = [:]
        for sent in enclosures {
            let variables = sent.variables.map { JobSpecification.EnvironmentVariable(name: $0, value: $1) }
            let areValid = variables.allSatisfy {
                !$0.name.isEmpty && !$0.name.contains("=") && !($0.name + $0.value).utf8.contains(0)
            }
            guard sent.need == .variables ? areValid : JobFiles.isDigest(sent.sha256) else {
                throw RPCFailure(
                    .invalid,
                    "what was sent for \(sent.path) has a wrong checksum or variable; look at the file"
                )
            }
            let need: JobSpecification.Need =
                sent.need == .variables ? .variables : sent.need == .image ? .image : .input
            all[need, default: [:]][sent.path] =
                need == .variables
                ? .variables(variables)
                : .upload(digest: sent.sha256, isFolder: sent.isFolder, isExecutable: sent.isExecutable)
        }
        return all
    }
}
