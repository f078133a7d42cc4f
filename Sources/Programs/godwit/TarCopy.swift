/// Builds the arguments of two piped tar processes that behave like `cp -r SOURCE DESTINATION`.
///
/// Only the local tar must be GNU tar.
struct TarCopy {
    /// The packing tar's directory and member: `./NAME`, or `.` to pack the directory's contents.
    private let origin: (folder: String, member: String)
    /// The unpacking tar's directory, and the member's name there.
    private let target: (folder: String, member: String)

    /// `isFolder`: whether the destination is a folder, or a link to one.
    init(source: String, destination: String, isFolder: Bool) {
        let from = Self.split(source)
        let to = Self.split(destination)
        let isContent = ["", ".", ".."].contains(from.name)
        // A final slash follows a link, and makes anything but a folder an error.
        let isEntered = isContent || source.hasSuffix("/") || !isFolder && destination.hasSuffix("/")
        origin = isEntered ? (Self.plain(source), ".") : (from.folder, "./" + from.name)
        target =
            isFolder ? (Self.plain(destination), isContent ? "." : "./" + from.name) : (to.folder, "./" + to.name)
    }

    /// Splits a path into its parent folder and last component.
    static func split(_ path: String) -> (folder: String, name: String) {
        let names = path.split(separator: "/")
        return ((path.hasPrefix("/") ? "/" : "./") + names.dropLast().joined(separator: "/"), String(names.last ?? ""))
    }

    private static func plain(_ path: String) -> String { path.hasPrefix("/") ? path : "./" + path }

    /// The arguments of the local tar and of the container's tar.
    ///
    /// `isInward` means copying into the container.
    func arguments(isInward: Bool) -> (own: [String], remote: [String]) {
        let packing = ["-c", "-f", "-", "-C", origin.folder]
        // -o: the files are owned by the user who unpacks them.
        let unpacking = ["-x", "-o", "-f", "-", "-C", target.folder]
        var own = ["--no-unquote"]
        if origin.member != target.member {
            let name = target.member.unicodeScalars.map {
                ("\\,&".unicodeScalars.contains($0) ? "\\" : "") + String($0)
            }
            // S: the targets of symbolic links stay as they are.
            own.append("--transform=s,^\\.\(origin.member == "." ? "" : "/[^/]*"),\(name.joined()),S")
        }
        if isInward { return (packing + own + [origin.member], unpacking) }
        // An archive from a container is untrusted, so limit its permissions and extract only the requested member.
        own += ["--no-same-permissions", "--no-wildcards"] + (target.member == "." ? ["--no-overwrite-dir"] : [])
        return (unpacking + own + [origin.member], packing + [origin.member])
    }
}
