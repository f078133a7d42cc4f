package import ControlMessages
import JobModel
import LinuxSystem
import Transport

import struct Containers.KeptTree

// The kept files of a job are its container's writable layer. They are stored and moved like kept output, but expire.
extension KeptOutputs {
    static let filesPrefix = "files."

    /// The identifier of a container's kept files.
    package static func id(ofFilesOf key: ContainerKey) -> String { filesPrefix + "\(key)" }

    /// Where a path of a container is on this node, or an error that lists what is there instead.
    func location(of path: String, in id: String) throws -> String {
        let kept = try description(of: id)
        let tree = KeptTree(root: try folder(of: id))
        let wanted = absolute(path, from: kept.workingFolder.isEmpty ? "/" : kept.workingFolder)
        if let place = tree.location(of: wanted) { return place }
        let entries = tree.entries(near: wanted)
        let shown = entries.prefix(20).map { $0.prefix(200) }.joined(separator: ", ")
        let rest = entries.count > 20 ? " and \(entries.count - 20) more" : ""
        throw RPCFailure(
            .notFound,
            "\(wanted.prefix(200)) is not among the kept files of job \(kept.name), which has \(shown)\(rest)"
        )
    }
}

extension WireKeptOutput {
    /// Whether this describes a job's kept files, as opposed to output that waits to be stored.
    package var isFiles: Bool { id.hasPrefix(KeptOutputs.filesPrefix) }
}
