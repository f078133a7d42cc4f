import ControlMessages
import FoundationEssentials

/// A job in YAML or JSON, with the keys that `godwit help job-file` lists, or a job file of another system.
public struct JobDocument: Sendable {
    private(set) var wire = WireDocument()
    /// The path that it was read from.
    private(set) var file: String?

    /// From a text; relative paths in it start at `folder`, by default the working directory.
    public init(_ text: String, folder: String = ".") {
        wire.name = "<text>"
        wire.content = Data(text.utf8)
        wire.workingDirectory = URL(filePath: folder).standardizedFileURL.path
    }

    /// From a file, at whose folder relative paths in it start; throws ``GodwitError`` when it cannot be read.
    public init(file path: String) throws {
        let file = URL(filePath: path).absoluteURL.resolvingSymlinksInPath()
        guard let content = try? Data(contentsOf: file) else {
            throw GodwitError(.invalid, "cannot read \(path): check that it is a file, and that this user may read it")
        }
        wire.name = path
        self.file = path
        wire.content = content
        wire.workingDirectory = file.deletingLastPathComponent().path
    }
}
