/// What `cp -r SOURCE DESTINATION` does, as the arguments of two tars; only the one on this machine must be GNU's.
struct TarCopy {
    /// Where the packing tar starts, and what it packs: `./NAME`, or `.` for a folder that is entered.
    private let origin: (folder: String, member: String)
    /// Where the unpacking tar starts, and what the member is called there.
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

    /// A path's last name, and the folder that has it.
    static func split(_ path: String) -> (folder: String, name: String) {
        let names = path.split(separator: "/")
        return ((path.hasPrefix("/") ? "/" : "./") + names.dropLast().joined(separator: "/"), String(names.last ?? ""))
    }

    private static func plain(_ path: String) -> String { path.hasPrefix("/") ? path : "./" + path }

    /// Those of the tar on this machine, and of the one in the container.
    func arguments(isInward: Bool) -> (own: [String], remote: [String]) {
        let packing = ["-c", "-f", "-", "-C", origin.folder]
        // -o: files belong to who unpacks them.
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
        // What a container sends may claim to be anything.
        own += ["--no-same-permissions", "--no-wildcards"] + (target.member == "." ? ["--no-overwrite-dir"] : [])
        return (unpacking + own + [origin.member], packing + [origin.member])
    }
}
