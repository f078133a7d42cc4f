internal import LinuxSystem

/// What the upload of a folder as an archive holds; unlike a dataset, that may be any kind of file.
package struct ArchiveListing: Sendable {
    /// The relative paths in archive order; nil if nothing is left out.
    package let paths: [String]?
    /// A note about the repositories, `.env` files and virtual environments among them.
    package let warning: String?

    /// Walks a folder without what the lines of a `.gitignore` file exclude.
    package init(_ path: String, excluding patterns: [String]) throws {
        let root = try ContentError.redactingPath(path) { try PathDescriptor(path) }
        let filter = try UploadFilter(root, rules: .everything(except: patterns))
        var kept: [Manifest.Entry] = []
        var pending = [""]
        while let prefix = pending.popLast() {
            let found: [OpenFolder.Entry]
            do throws(SystemError) {
                found = try OpenFolder(PathDescriptor("\(root.path)/\(prefix)")).entries(limit: .max)
            } catch {
                // Without patterns the list is not used, and `tar` reports the folder.
                if patterns.isEmpty { continue }
                throw ContentError(
                    "it cannot be read (\(error.reason)); add it to `exclude`",
                    path: "\(path)/\(prefix)"
                )
            }
            for entry in found where try filter.includes(prefix + entry.displayName, entry.status) {
                let relative = prefix + entry.displayName
                if entry.status.kind == .folder { pending.append(relative + "/") }
                if patterns.isEmpty { continue }
                guard entry.name != nil else {
                    throw ContentError("its name is not UTF-8; rename it", path: "\(path)/\(relative)")
                }
                kept.append(Manifest.Entry(.file, path: relative))
            }
        }
        paths = patterns.isEmpty ? nil : Manifest.sorted(kept).map(\.path)
        warning = filter.warning(about: path, remedy: "`exclude`")
    }
}
