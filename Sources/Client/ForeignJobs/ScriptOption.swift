import JobModel

/// One option in the directives of a script; an invalid value is reported with the option's line number.
struct ScriptOption {
    let line: Int
    /// The option as written in the script.
    let originalText: String
    let value: String
    let draft: Draft

    var position: SourcePosition { SourcePosition(line: line, column: 1) }

    /// Adds a remark.
    ///
    /// Under `sbatch`, a difference in behaviour is an error, because the user has no way to accept it.
    func remark(_ difference: Difference?, _ reason: String) {
        if difference != nil, draft.submitter.sbatch != nil {
            return draft.refuse(position, originalText, "not supported: " + reason)
        }
        draft.remark(line, originalText, difference, reason)
    }

    func reportInvalid(_ expected: String) { draft.refuse(position, originalText, "expected \(expected)") }

    /// Wraps one item of the value as a separate option, such as `mem=4gb` in a resource list.
    func part(_ written: String, value: String) -> ScriptOption {
        ScriptOption(line: line, originalText: written, value: value, draft: draft)
    }

    /// The value as a positive integer.
    ///
    /// Any other value is reported as an error.
    var count: Int? {
        if let count = nonNegativeInteger(value), count > 0 { return count }
        reportInvalid("a whole number above 0")
        return nil
    }

    /// The value as a size in bytes.
    ///
    /// A number without a suffix is multiplied by `unit`.
    func bytes(unit: Double) -> Double? {
        if let bytes = binaryBytes(value, unit: unit) { return bytes }
        reportInvalid("a size such as 512M or 4G")
        return nil
    }

    /// Makes the job an array from a value such as `1-9:2%4`.
    func makeArray() -> TaskIndices? {
        let (list, atOnce) = value.cut(at: "%")
        do {
            let indices = try TaskIndices(text: list.filter { !"[]".contains($0) })
            draft.set("array.indices", .text(indices.description, at: position))
            if let count = atOnce.flatMap({ part(originalText, value: $0).count }) {
                draft.set("array.atOnce", .unquoted("\(count)", at: position))
            }
            return indices
        } catch {
            draft.refuse(position, originalText, error.description)
            return nil
        }
    }
}
