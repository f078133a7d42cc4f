import ControlMessages
import FoundationEssentials

/// A job in YAML or JSON, with the keys that `godwit help job-file` lists, or a job file of another system.
public struct JobDocument: Sendable {
    private(set) var wire = WireDocument()
    /// The path that it was read from.
    private(set) var file: String?

    /// Creates a document from text.
    ///
    /// Relative paths are resolved against `folder`, by default the working directory.
    public init(_ text: String, folder: String = ".") {
        wire.name = "<text>"
        wire.content = Data(text.utf8)
        wire.workingDirectory = URL(filePath: folder).standardizedFileURL.path
    }

    /// Reads a document from a file, or throws ``GodwitError``.
    ///
    /// Relative paths are resolved against the file's folder.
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
