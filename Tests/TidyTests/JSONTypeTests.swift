import Foundation
import Testing

/// A field of `godwit -o json` and the HTTP API keeps the JSON type with which it was released.
struct JSONTypeTests {
    /// JSON types by `Message.field`.
    typealias Types = [String: String]

    static let record = "proto/released-json.txt"
    /// The files whose messages only agents exchange.
    static let internalFiles = ["archive", "peer", "triggers", "workers"].map { "proto/\($0).proto" }

    /// `int64` for digits in a string, `number` for other numbers, or else the name of the type.
    static func jsonType(of type: String) -> String {
        if type.wholeMatch(of: /[us]?(?:int|fixed)64/) != nil { return "int64" }
        if type.wholeMatch(of: /[us]?(?:int|fixed)32|double|float/) != nil { return "number" }
        return type
    }

    static func types(inProto text: String) -> Types {
        let lines: [String] = text.components(separatedBy: "\n").map { $0.components(separatedBy: "//")[0] }
        var types = Types()
        var blocks: [[String]] = []
        var statement = ""
        for character in lines.joined(separator: " ") {
            guard character == "{" || character == "}" || character == ";" else {
                statement.append(character)
                continue
            }
            let words: [String] = statement.components(separatedBy: CharacterSet(charactersIn: " <>,="))
                .filter { !$0.isEmpty }
            statement = ""
            if character == "{" {
                blocks.append(words)
            } else if character == "}" {
                blocks.removeLast()
            } else if !blocks.isEmpty, words.count >= 3, words[0] != "reserved" {
                // A field ends with its type, its name and its number.
                let type = jsonType(of: words[words.count - 3])
                let parts = words[words.count - 2].components(separatedBy: "_")
                let capitalised: [String] = parts.dropFirst().map { "\($0.prefix(1).uppercased())\($0.dropFirst())" }
                let message: String = blocks.filter { $0[0] == "message" }.map { $0[1] }.joined(separator: ".")
                let key = "\(message).\(parts[0])\(capitalised.joined())"
                types[key] = words[0] == "repeated" ? "[\(type)]" : words[0] == "map" ? "{\(type)}" : type
            }
        }
        return types
    }

    static func problems(ofChanged current: Types, released: Types) -> [String] {
        released.filter { current[$0.key] != $0.value }.map { key, type in
            "\(key) was released as \(type), and is now \(current[key] ?? "gone"); keep it, and add a new field"
        }
    }

    /// New numbers that are quoted although a number of the same name is not, or the reverse.
    ///
    /// Requests accept both forms. Some names were released with both, so a new field may have either.
    static func problems(ofMixedNumbers current: Types, released: Types) -> [String] {
        let numbers = current.filter { ["number", "int64"].contains($0.value) && !$0.key.contains("Request.") }
        let byName = Dictionary(grouping: numbers.keys) { $0.components(separatedBy: ".").last ?? "" }
        var problems: [String] = []
        for keys in byName.values {
            for key in keys where !keys.contains(where: { released[$0] == numbers[key] }) {
                guard let other = keys.first(where: { numbers[$0] != numbers[key] }) else { continue }
                problems.append(
                    "only one of \(key) and \(other) is a string in JSON; use the same type or another name"
                )
            }
        }
        return problems
    }

    @Test func fieldsKeepTheirTypes() throws {
        var current = Types()
        for file in try Repository.files(below: "proto", suffix: ".proto") where !Self.internalFiles.contains(file.path)
        {
            current.merge(Self.types(inProto: file.text)) { $1 }
        }
        var released = Types()
        for line in try Repository.text(of: Self.record).components(separatedBy: "\n") {
            let words = line.components(separatedBy: " ")
            if words.count == 2 { released[words[0]] = words[1] }
        }
        try #require(released.count > 1000)
        let problems =
            Self.problems(ofChanged: current, released: released)
            + Self.problems(ofMixedNumbers: current, released: released)
        expectNone(problems)
        guard problems.isEmpty, ProcessInfo.processInfo.environment["GODWIT_RECORD"] == "release" else { return }
        let text: String = current.map { "\($0.key) \($0.value)\n" }.sorted().joined()
        try text.write(to: Repository.root.appending(path: Self.record), atomically: true, encoding: .utf8)
    }

    @Test func plantedChangesAreFound() {
        let proto = """
            message A {  // a { comment;
              enum E { E_ONE = 0; }
              message B { map<string, double> by_name = 1; }
              repeated uint64 raw_bytes = 1;
              oneof choice { uint32 count = 2; }
            }
            """
        let released = Self.types(inProto: proto)
        #expect(released == ["A.B.byName": "{number}", "A.rawBytes": "[int64]", "A.count": "number"])
        for (text, count) in [("double count", 0), ("uint64 count", 1), ("uint32 total", 1)] {
            let changed = Self.types(inProto: proto.replacing("uint32 count", with: text))
            #expect(Self.problems(ofChanged: changed, released: released).count == count)
        }
        for (text, count) in [("double count", 0), ("uint64 count", 1), ("uint64 total", 0)] {
            let extended = Self.types(inProto: proto + "\nmessage C { \(text) = 1; }")
            #expect(Self.problems(ofMixedNumbers: extended, released: released).count == count)
        }
    }
}
