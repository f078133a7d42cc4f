/// Resolves a path against `folder`, and removes `.`, `..` and repeated slashes.
///
/// `..` at the root stays there, as in the kernel.
package func absolute(_ path: String, from folder: String) -> String {
    // Splits by scalars, because a slash with a combining mark is one `Character` but still a slash to the kernel.
    let whole = path.unicodeScalars.first == "/" ? path : folder + "/" + path
    var parts: [String] = []
    for part in whole.unicodeScalars.split(separator: "/").map({ String($0) }) where part != "." {
        if part == ".." { _ = parts.popLast() } else { parts.append(part) }
    }
    return "/" + parts.joined(separator: "/")
}
