/// Builds the arguments of two piped tar processes that behave like `cp -r SOURCE DESTINATION`.
///
/// Only the local tar must be GNU tar.
struct TarCopy {
    /// The packing tar's directory and member: `./NAME`, or `.` to pack the directory's contents.
    private let origin: (folder: String, member: String)
    /// The unpacking tar's directory, and the member's name there.
    private let target: (folder: String, member: String)

    /// Plans the copy; `isFolder` says whether the destination is a folder or a symbolic link to a folder.
    init(source: String, destination: String, isFolder: Bool) {
        let from = Self.split(source)
        let to = Self.split(destination)
        let isContent = ["", ".", ".."].contains(from.name)
        // As with cp, a trailing slash follows a symbolic link and makes the copy fail unless the source is a folder.
        let packsContents = isContent || source.hasSuffix("/") || !isFolder && destination.hasSuffix("/")
        origin = packsContents ? (Self.explicitPath(source), ".") : (from.folder, "./" + from.name)
        target =
            isFolder
            ? (Self.explicitPath(destination), isContent ? "." : "./" + from.name) : (to.folder, "./" + to.name)
    }

    /// Splits a path into its parent folder and last component.
    static func split(_ path: String) -> (folder: String, name: String) {
        let names = path.split(separator: "/")
        return ((path.hasPrefix("/") ? "/" : "./") + names.dropLast().joined(separator: "/"), String(names.last ?? ""))
    }

    private static func explicitPath(_ path: String) -> String { path.hasPrefix("/") ? path : "./" + path }

    /// The arguments of the local tar and of the container's tar.
    ///
    /// `isUpload` means copying into the container.
    func arguments(isUpload: Bool) -> (local: [String], remote: [String]) {
        let packArguments = ["-c", "-f", "-", "-C", origin.folder]
        // -o: the files are owned by the user who unpacks them.
        let unpackArguments = ["-x", "-o", "-f", "-", "-C", target.folder]
        var local = ["--no-unquote"]
        if origin.member != target.member {
            let name = target.member.unicodeScalars.map {
                ("\\,&".unicodeScalars.contains($0) ? "\\" : "") + String($0)
            }
            // Rename the member. The flag S keeps tar from also rewriting the targets of symbolic links.
            local.append("--transform=s,^\\.\(origin.member == "." ? "" : "/[^/]*"),\(name.joined()),S")
        }
        if isUpload { return (packArguments + local + [origin.member], unpackArguments) }
        // An archive from a container is untrusted, so limit its permissions and extract only the requested member.
        local += ["--no-same-permissions", "--no-wildcards"] + (target.member == "." ? ["--no-overwrite-dir"] : [])
        return (unpackArguments + local + [origin.member], packArguments + [origin.member])
    }
}
