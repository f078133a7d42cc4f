import JobModel
import FoundationEssentials

/// An error that is not a usage error, so it is printed without the usage text.
struct InputError: Error, CustomStringConvertible {
    var description: String
}

/// Reads and parses a text file in any supported encoding, and adds its name to errors.
func readFile<Value>(_ path: String, _ parse: (String) throws -> Value) throws -> Value {
    let name = escapingControls(path)
    guard let data = FileManager.default.contents(atPath: path) else {
        throw InputError(description: "Cannot read \(name): check that it is a file, and readable.")
    }
    guard !data.starts(with: [0x1F, 0x8B]) else {
        throw InputError(description: "\(name) is compressed; gunzip it first.")
    }
    do {
        return try parse(TextDecoder.read(Array(data)))
    } catch {
        throw InputError(description: "\(name): \(error)")
    }
}
