import LinuxSystem
import NIOHTTP1

/// What the page reads from outside of its own folder: the manual, and Debian's xterm.js.
struct InstalledFiles: Sendable {
    /// The manual's place relative to the page: in a checkout, in a package, and in the archive.
    private static let manualPlaces = ["/../docs", "/../../doc/godwit", "/../../doc"]

    let pageFolder: String
    var modulesFolder = "/usr/share/nodejs"

    /// Reads a file of the manual; `path` must not lead upwards.
    func manual(_ path: String) throws -> [UInt8] {
        let folders = Self.manualPlaces.map { pageFolder + $0 }
        guard let folder = folders.first(where: { FileSystem.exists($0 + "/using/web.md") }) else {
            throw APIError(.notFound, "the manual is not installed on the web server; it comes with Godwit's package")
        }
        guard let bytes = try? FileSystem.read(folder + "/" + path) else {
            throw APIError(.notFound, "the manual has no such page")
        }
        return bytes
    }

    func xtermStyles() throws -> [UInt8] {
        let paths = ["/xterm/css/xterm.css", "/xterm/lib/xterm.css"].map { modulesFolder + $0 }
        guard let path = paths.first(where: { FileSystem.exists($0) }) else {
            throw APIError(
                .notFound,
                "the terminal needs xterm.js on the web server; an administrator runs 'apt install node-xterm' there"
            )
        }
        return try FileSystem.read(path)
    }

    /// Wraps the CommonJS modules of xterm.js in one ES module, which exports them by their paths.
    ///
    /// Debian 12's bundle for browsers, in `libjs-xterm`, holds only the first of them.
    func xtermModules() throws -> [UInt8] {
        var bytes = Array("export default {\n".utf8)
        for name in ["xterm", "xterm-addon-canvas"] {
            let folder = "\(modulesFolder)/\(name)/lib"
            guard FileSystem.exists(folder) else { continue }
            for path in try FileSystem.tree(at: folder + "/").map(\.path) {
                guard path.hasSuffix(".js"), !path.hasSuffix(".test.js"), !path.hasPrefix("/addons/") else { continue }
                bytes += Array("\"/\(name)\(path)\"(module, exports, require) {\n".utf8)
                bytes += try FileSystem.read(folder + path)
                bytes += Array("\n},\n".utf8)
            }
        }
        return bytes + Array("};\n".utf8)
    }
}
