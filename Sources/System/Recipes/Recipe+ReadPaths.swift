import DatasetFiles

extension Recipe {
    /// The paths of the source that the build can read; `folder` is the context's path in the source.
    package func readPaths(among paths: [String], folder: String?) -> [String] {
        guard !paths.isEmpty else { return [] }
        let offered = Set(entries.map(\.path))
        let rules = PathPatterns(docker: Array((ignoreRules ?? "").utf8))
        let prefixLength = folder.map { $0.utf8.count + 1 } ?? 0
        return paths.filter { path in
            let inContext = String(decoding: path.utf8.dropFirst(prefixLength), as: UTF8.self)
            return offered.contains(path) && rules.excludes(inContext, isFolder: false) != true
        }
    }
}
