/// Why the files of a folder define no image.
package struct RecipeError: Error, Equatable, CustomStringConvertible {
    package let description: String

    /// `message` says what is wrong and gives a remedy.
    init(_ message: String, in file: String? = nil, line: Int? = nil) {
        let place = file.map { "\($0.prefix(200))\(line.map { ", line \($0)" } ?? ""): " } ?? ""
        description = place + message
    }
}
