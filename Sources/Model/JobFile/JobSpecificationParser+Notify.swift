import JobModel

extension JobSpecificationParser {
    mutating func notify(_ node: DocumentNode) -> JobSpecification.Notify? {
        guard let mapping = reader.mapping(node, path: "notify") else { return nil }
        var notify = JobSpecification.Notify()
        if let node = mapping["url"], let text = reader.text(node, path: "notify.url") {
            notify.url = text
            if !NotifyRules.isURL(text) {
                // The message does not quote the URL, which may hold a token.
                reader.report(node.position, "notify.url", "write https://HOST/PATH, without a user, spaces, # or ..")
            }
        }
        if let node = mapping["mail"], let text = reader.text(node, path: "notify.mail") {
            notify.mail = text
            if !NotifyRules.isAddress(text) {
                reader.report(node.position, "notify.mail", "write one address such as ada@example.org")
            }
        }
        if let node = mapping["on"] {
            notify.on = reader.choice(node, path: "notify.on") ?? .end
            if [.ready, .start].contains(notify.on) {
                reader.report(node.position, "notify.on", "write end, success or failure")
            }
        }
        if mapping["url"] == nil, mapping["mail"] == nil {
            reader.report(node.position, "notify", "give a destination with `url` or `mail`")
        }
        return notify
    }
}
