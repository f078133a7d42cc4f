import DatasetFiles
import Recipes
import Transport

/// What decides a folder's environment besides its own files, and is known only on the machine that it comes from.
package struct FolderOrigin {
    /// Gives the output of `git describe --long`.
    package var gitVersion: () -> String? = { nil }
    /// Gives the uv workspace that the folder is a member of, and the folder's path in it.
    package var workspace: () -> (top: String, member: String)? = { nil }

    package init() {}

    init(of snapshot: FolderSnapshot) {
        gitVersion = { snapshot.gitVersion }
        workspace = { snapshot.path.flatMap(Self.workspace) }
    }

    /// Refuses a member of a uv workspace, whose lock file and other members are outside the folder.
    func requireOwnEnvironment(_ manifest: Manifest) throws {
        let own = ["Dockerfile", "Containerfile", "uv.lock"]
        guard !manifest.entries.contains(where: { own.contains($0.path) }), let (top, member) = workspace() else {
            return
        }
        throw RPCFailure.local(
            "this folder's packages are locked in \(top)/uv.lock; run that project, with --project \(top) "
                + "--workdir \(Recipe.projectFolder)/\(member)"
        )
    }

    private static func workspace(of path: String) -> (top: String, member: String)? {
        let names = path.split(separator: "/")
        for depth in names.indices.reversed() {
            let top = "/" + names[..<depth].joined(separator: "/")
            let member = names[depth...].joined(separator: "/")
            guard let lock = try? LocalFiles.read(top + "/uv.lock", limit: Recipe.fileLimit) else { continue }
            let lines = String(decoding: lock, as: UTF8.self).split(whereSeparator: \.isNewline)
            if ["editable", "virtual"].contains(where: { lines.contains("source = { \($0) = \"\(member)\" }") }) {
                return (top, member)
            }
        }
        return nil
    }
}
