import FoundationEssentials

/// A JSON value from an OpenID Connect provider.
package indirect enum Claims: Sendable, Decodable, Equatable {
    case text(String)
    case number(Double)
    case list([Claims])
    case object([String: Claims])
    case flag(Bool)
    /// Null.
    case other

    package init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        if let flag = try? value.decode(Bool.self) {
            self = .flag(flag)
            return
        }
        self =
            (try? .text(value.decode(String.self))) ?? (try? .number(value.decode(Double.self)))
            ?? (try? .list(value.decode([Claims].self))) ?? (try? .object(value.decode([String: Claims].self)))
            ?? .other
    }

    /// Reads a JSON object; nil for anything else.
    package init?(json: [UInt8]) {
        // Limit the depth, because decoding is recursive and could overflow the stack. Reject zero bytes, because the
        // depth check assumes UTF-8 while the decoder also accepts UTF-16 and UTF-32.
        guard !json.contains(0), Self.depth(of: json) <= 16,
            let claims = try? JSONDecoder().decode([String: Claims].self, from: Data(json))
        else { return nil }
        self = .object(claims)
    }

    private static func depth(of json: [UInt8]) -> Int {
        var depth = 0
        var maxDepth = 0
        var isInString = false
        var isEscaped = false
        for byte in json {
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = isInString
            case "\"": isInString.toggle()
            case "[" where !isInString, "{" where !isInString: depth += 1
            case "]" where !isInString, "}" where !isInString: depth -= 1
            default: break
            }
            maxDepth = max(maxDepth, depth)
        }
        return maxDepth
    }

    /// The claim with a name, such as `wlcg.groups`, or else at a path, such as `realm_access.roles`.
    package subscript(name: String) -> Claims? {
        guard case .object(let members) = self else { return nil }
        if let member = members[name] { return member }
        for dot in name.indices where name[dot] == "." {
            if let found = members[String(name[..<dot])]?[String(name[dot...].dropFirst())] { return found }
        }
        return nil
    }

    /// The string value; nil for other types.
    package var text: String? { if case .text(let text) = self { text } else { nil } }

    /// The value of a number or a numeric string; nil for anything else.
    package var number: Double? {
        let number: Double? = if case .number(let number) = self { number } else { text.flatMap { Double($0) } }
        return number.flatMap { $0.isFinite ? $0 : nil }
    }

    /// The claim `email`, if the provider says that it has verified the address.
    package var verifiedEmail: String? {
        // Some providers write the flag as a string.
        self["email_verified"] == .flag(true) || self["email_verified"] == .text("true") ? self["email"]?.text : nil
    }

    /// The elements of a list, or this value alone.
    var elements: [Claims] { if case .list(let elements) = self { elements } else { [self] } }

    /// The strings in a list.
    ///
    /// A single string counts as a list of one.
    package var texts: [String] { elements.compactMap(\.text) }
}
