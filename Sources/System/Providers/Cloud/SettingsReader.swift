internal import HTTPClient
internal import ClusterModel

/// Readers for the settings that cloud providers share.
extension DocumentReader {
    mutating func text(_ key: String, in settings: DocumentMapping) -> String? {
        settings[key].flatMap { text($0, path: settings.path(key)) }
    }

    mutating func url(_ key: String, in settings: DocumentMapping) -> String? {
        guard let text = text(key, in: settings) else { return nil }
        let url = baseURL(text)
        // The message omits the value, which may contain a password.
        if url == nil { report(key, in: settings, "expected a URL with https:// or http://, without user or query") }
        return url
    }

    /// Reports a problem at a key's value, or at the mapping if the key is missing.
    mutating func report(_ key: String, in settings: DocumentMapping, _ message: String) {
        report(settings[key]?.position ?? settings.position, settings.path(key), message)
    }
}
