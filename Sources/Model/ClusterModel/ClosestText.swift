/// The candidate that a mistyped text most likely meant, or nil when none is near.
///
/// A candidate is near if one text is a prefix of the other, or if their edit distance is at most a third of the longer
/// one. Case, `-` and `_` are ignored, and ties go to the first candidate.
///
/// Without `matchesPrefixes` only the distance counts.
package func closestText(
    to text: String,
    among candidates: some Sequence<String>,
    matchesPrefixes: Bool = true
) -> String? {
    let wanted = folded(text)
    var best: (distance: Int, candidate: String)?
    for candidate in candidates {
        let other = folded(candidate)
        let bound = max(1, max(wanted.count, other.count) / 3)
        // A prefix needs three letters: `mem` matches `memory`, and `timeout` matches `time`.
        let isPrefix =
            matchesPrefixes && min(wanted.count, other.count) >= 3
            && (other.starts(with: wanted) || wanted.starts(with: other))
        guard isPrefix || abs(wanted.count - other.count) <= bound else { continue }
        // An exact match wins over a prefix or a typo, so `Node2` gives node2 and not node1.
        let distance = wanted == other ? 0 : isPrefix ? 1 : editDistance(wanted, other)
        guard distance <= bound, distance < best?.distance ?? .max else { continue }
        best = (distance, candidate)
    }
    return best?.candidate
}

/// Lowercases a text, removes `-` and `_`, and truncates it to 64 characters to bound the cost of comparing it.
private func folded(_ text: String) -> [Character] {
    Array(text.lowercased().filter { $0 != "-" && $0 != "_" }.prefix(64))
}

/// Optimal string alignment distance (Boytsov, "Indexing methods for approximate dictionary searching", 2011, section
/// 2.1).
private func editDistance(_ left: [Character], _ right: [Character]) -> Int {
    var secondLastRow: [Int] = []
    var lastRow = Array(0...right.count)
    for row in 0..<left.count {
        var currentRow = [row + 1]
        for column in 0..<right.count {
            var cost = lastRow[column] + (left[row] == right[column] ? 0 : 1)
            cost = min(cost, lastRow[column + 1] + 1, currentRow[column] + 1)
            if row > 0, column > 0, left[row] == right[column - 1], left[row - 1] == right[column] {
                cost = min(cost, secondLastRow[column - 1] + 1)
            }
            currentRow.append(cost)
        }
        secondLastRow = lastRow
        lastRow = currentRow
    }
    return lastRow[right.count]
}
