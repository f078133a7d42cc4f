internal import HTTPClient
internal import ClusterModel

/// The variables `OS_*` with which OpenStack's own tools log in.
struct OpenRC: Equatable {
    private var values: [String: String] = [:]
    /// The body of Keystone's request for a token.
    private(set) var login = ""

    init(from source: CredentialSource) throws(ProviderError) {
        switch source {
        case .environment(let variables): values = variables
        case .file(let path):
            for line in try CredentialSource.lines(of: path) {
                let assignment = line.hasPrefix("export ") ? trimmed(line.dropFirst(7)) : line
                let name = assignment.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
                guard name.hasPrefix("OS_"), assignment.dropFirst(name.count).first == "=" else { continue }
                guard let value = Self.unquote(assignment.dropFirst(name.count + 1)) else {
                    let remedy = "write the value itself, in single quotes"
                    throw ProviderError(.refused, "\(name) in \(path) needs a shell, and none is run; \(remedy)")
                }
                values[String(name)] = value
            }
        }
        guard let login = applicationLogin ?? passwordLogin else {
            throw ProviderError(
                .refused,
                "\(source) needs OS_APPLICATION_CREDENTIAL_ID and OS_APPLICATION_CREDENTIAL_SECRET, or OS_USERNAME, "
                    + "OS_PASSWORD and OS_PROJECT_NAME"
            )
        }
        self.login = login
    }

    /// The value of the variable `OS_<name>`; nil if it is unset or empty.
    subscript(name: String) -> String? { values["OS_\(name)"].flatMap { $0.isEmpty ? nil : $0 } }

    var secrets: [String] { [self["PASSWORD"], self["APPLICATION_CREDENTIAL_SECRET"]].compactMap { $0 } }

    private var applicationLogin: String? {
        guard let secret = self["APPLICATION_CREDENTIAL_SECRET"] else { return nil }
        let byName = self["APPLICATION_CREDENTIAL_NAME"].flatMap { name in
            user.map { #""name":\#(jsonString(name)),"user":{\#($0)}"# }
        }
        guard let identifier = self["APPLICATION_CREDENTIAL_ID"].map({ #""id":\#(jsonString($0))"# }) ?? byName else {
            return nil
        }
        let method = #""application_credential":{\#(identifier),"secret":\#(jsonString(secret))}"#
        return #"{"auth":{"identity":{"methods":["application_credential"],\#(method)}}}"#
    }

    private var passwordLogin: String? {
        guard let password = self["PASSWORD"], let user, let project = reference("PROJECT", name: "PROJECT_NAME") else {
            return nil
        }
        let method = #""password":{"user":{\#(user),"password":\#(jsonString(password))}}"#
        return #"{"auth":{"identity":{"methods":["password"],\#(method)},"scope":{"project":{\#(project)}}}}"#
    }

    private var user: String? { reference("USER", name: "USERNAME") }

    /// The members of a JSON object that name a user or a project.
    private func reference(_ kind: String, name: String) -> String? {
        if let id = self["\(kind)_ID"] { return #""id":\#(jsonString(id))"# }
        let domain =
            self["\(kind)_DOMAIN_NAME"].map { #""name":\#(jsonString($0))"# }
            ?? #""id":\#(jsonString(self["\(kind)_DOMAIN_ID"] ?? "default"))"#
        return self[name].map { #""name":\#(jsonString($0)),"domain":{\#(domain)}"# }
    }

    /// Unquotes the first word as a shell would; returns nil if it needs expansion or continues on the next line.
    private static func unquote(_ text: Substring) -> String? {
        var rest = text
        var word = ""
        var quote: Character?
        while let character = rest.popFirst() {
            switch (character, quote) {
            case (_, character): quote = nil
            case (_, "'"): word.append(character)
            case ("$", _), ("`", _): return nil
            case ("\\", _):
                guard let next = rest.popFirst() else { return nil }
                if quote != nil, !"$`\"\\".contains(next) { word.append("\\") }
                word.append(next)
            case ("'", nil), ("\"", nil): quote = character
            case (" ", nil), ("\t", nil), (";", nil): return word
            default: word.append(character)
            }
        }
        return quote == nil ? word : nil
    }
}
