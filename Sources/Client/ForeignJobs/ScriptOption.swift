import JobModel

/// One option in the directives of a script; an invalid value is reported with the option's line number.
struct ScriptOption {
    let line: Int
    /// The option as written in the script.
    let written: String
    let value: String
    let draft: Draft

    var place: SourcePosition { SourcePosition(line: line, column: 1) }

    /// Adds a remark.
    ///
    /// Under `sbatch`, a difference in behaviour is an error, because the user has no way to accept it.
    func remark(_ difference: Difference?, _ reason: String) {
        if difference != nil, draft.submitter.sbatch != nil {
            return draft.refuse(place, written, "not supported: " + reason)
        }
        draft.remark(line, written, difference, reason)
    }

    func refuse(_ expected: String) { draft.refuse(place, written, "expected \(expected)") }

    /// Wraps one item of the value as a separate option, such as `mem=4gb` in a resource list.
    func part(_ written: String, value: String) -> ScriptOption {
        ScriptOption(line: line, written: written, value: value, draft: draft)
    }

    /// The value as a positive integer.
    ///
    /// Any other value is reported as an error.
    var count: Int? {
        if let count = nonNegativeInteger(value), count > 0 { return count }
        refuse("a whole number above 0")
        return nil
    }

    /// The value as a size in bytes.
    ///
    /// A number without a suffix is multiplied by `unit`.
    func bytes(unit: Double) -> Double? {
        if let bytes = binaryBytes(value, unit: unit) { return bytes }
        refuse("a size such as 512M or 4G")
        return nil
    }

    /// Makes the job an array from a value such as `1-9:2%4`.
    func makeArray() -> TaskIndices? {
        let (list, atOnce) = value.cut(at: "%")
        do {
            let indices = try TaskIndices(text: list)
            draft.set("array.indices", .text(indices.description, at: place))
            if let count = atOnce.flatMap({ part(written, value: $0).count }) {
                draft.set("array.atOnce", .bare("\(count)", at: place))
            }
            return indices
        } catch {
            draft.refuse(place, written, error.description)
            return nil
        }
    }
}
