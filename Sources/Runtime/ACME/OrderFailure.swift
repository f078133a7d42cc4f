import ClusterModel
import LinuxSystem

/// Why no certificate was issued.
package struct OrderFailure: Error, Sendable, Equatable, CustomStringConvertible {
    /// One short line without credentials.
    package let description: String
    /// The CA's error type, such as `rateLimited`; nil if the line is about this machine or a DNS provider.
    package let errorType: String?

    package init(_ description: String, errorType: String? = nil) {
        self.description = description
        self.errorType = errorType
    }

    /// Whether the CA did not find the answer to its challenge at the host name.
    package var isFailedChallenge: Bool {
        ["connection", "dns", "unauthorized", "incorrectResponse"].contains(errorType ?? "")
    }

    /// Takes the cause from lego's log, where it follows the last line about progress.
    init(log: String, hiding credentials: [String]) {
        let hidden = credentials.filter { $0.count >= 6 }.reduce(log) { $0.replacing($1, with: "[hidden]") }
        let lines = hidden.split(whereSeparator: \.isNewline)
        let progress = lines.lastIndex { $0.dropFirst(Self.timeWidth).hasPrefix("[INFO] ") }
        let cause = lines[(progress.map { $0 + 1 } ?? 0)...].map { line in
            line.prefix(4).allSatisfy(\.isNumber) ? line.dropFirst(Self.timeWidth) : line
        }.joined(separator: " ")
        if let mark = cause.firstRange(of: "urn:ietf:params:acme:error:") {
            let answer = String(cause[mark.upperBound...]).replacing(" :: ", with: ": ")
            let type = String(answer.prefix(while: \.isLetter))
            self.init("the CA answered \(Self.shortLine(answer))", errorType: type)
        } else {
            self.init(cause.isEmpty ? "lego failed without a message" : Self.shortLine(cause))
        }
    }

    /// The CA quotes what the host has answered, so the text is not trusted.
    private static func shortLine(_ text: String) -> String {
        let words = text.unicodeScalars.split { $0.isControl || $0 == " " }
        let line = words.map { String(String.UnicodeScalarView($0)) }.joined(separator: " ").unicodeScalars
        return String(String.UnicodeScalarView(line.prefix(300))) + (line.count > 300 ? "..." : "")
    }

    /// The length of `2027/01/04 01:16:15 `, with which lego begins a line.
    private static let timeWidth = 20

    /// The values of the variables whose names suggest a credential; lego reads `NAME_FILE` as the file of `NAME`.
    static func credentials(in environment: [String]) -> [String] {
        environment.compactMap { variable in
            let name = String(variable.prefix { $0 != "=" })
            guard ["KEY", "SECRET", "TOKEN", "PASS", "HMAC"].contains(where: { name.contains($0) }) else { return nil }
            let value = String(variable.dropFirst(name.count + 1))
            return name.hasSuffix("_FILE") ? (try? FileSystem.readLine(value)) : value
        }
    }
}
