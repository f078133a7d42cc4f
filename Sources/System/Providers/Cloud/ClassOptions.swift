internal import HTTPClient
internal import ClusterModel
internal import FoundationEssentials

/// The options of a machine class (node pool), checked against the option names that the provider supports.
struct ClassOptions {
    private let launch: LaunchParameters

    init(_ launch: LaunchParameters, known: [String]) throws(ProviderError) {
        self.launch = launch
        guard let unknown = launch.options.keys.sorted().first(where: { !known.contains($0) }) else { return }
        let remedy =
            closestText(to: unknown, among: known).map { "did you mean '\($0)'?" }
            ?? "known options: \(known.joined(separator: ", "))"
        throw configurationError("unknown option '\(printable(unknown))'; \(remedy)")
    }

    subscript(name: String) -> String? { launch.options[name].flatMap { $0.isEmpty ? nil : $0 } }

    func required(_ name: String, example: String) throws(ProviderError) -> String {
        guard let value = self[name] else {
            throw configurationError("the option '\(name)' is missing; write \(example)")
        }
        return value
    }

    func flag(_ name: String) throws(ProviderError) -> Bool {
        let text = self[name] ?? "false"
        guard let value = Bool(text.lowercased()) else {
            throw configurationError("the option '\(name)' is '\(printable(text))'; write true or false")
        }
        return value
    }

    /// The comma-separated values of an option.
    func list(_ name: String) -> [String] {
        (self[name] ?? "").split(separator: ",").map { trimmed($0) }.filter { !$0.isEmpty }
    }

    /// The user data in Base64, and the secrets in it that errors must not show.
    func userData(
        name: String,
        noticeAddress: String = "",
        limitBytes: Int
    ) throws(ProviderError) -> (encoded: String, secrets: [String]) {
        let text = CloudInit.text(name: name, launch, noticeAddress: noticeAddress)
        guard text.utf8.count <= limitBytes else {
            throw configurationError(
                "its user data has \(text.utf8.count) bytes, and this cloud allows at most \(limitBytes)"
            )
        }
        let encoded = Data(text.utf8).base64EncodedString()
        return (encoded, [text, encoded])
    }

    func configurationError(_ message: String) -> ProviderError {
        ProviderError(.refused, launch.className.isEmpty ? message : "class \(launch.className): \(message)")
    }
}
