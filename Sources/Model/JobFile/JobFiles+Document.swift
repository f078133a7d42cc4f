import JobModel

extension InputFile {
    var document: DocumentNode {
        let origin: (String, DocumentNode?) =
            switch source {
            case .upload(let text), .url(let text): ("from", .text(text))
            case .storage(let place): ("from", .text(place.description))
            case .storageFolder(let place): ("from", .text("\(place)/"))
            case .node(let path): ("from", .text("file://" + path))
            case .text(let text): ("text", .text(text))
            case .folder: ("folder", .flag(true))
            }
        let flags: [(String, Bool)] = [
            ("unpack", unpacks), ("executable", isExecutable), ("template", isTemplate),
            ("readOnly", isReadOnly), ("intoVolume", goesIntoVolume),
        ]
        return .mapping(
            [
                origin, ("to", .text(target)), ("sha256", digest.map(DocumentNode.text)),
                ("login", login.map(DocumentNode.text)), ("exclude", exclusions.nilIfEmpty.map(DocumentNode.texts)),
            ]
                + flags.map { ($0, $1 ? .flag(true) : nil) }
        )
    }
}

extension SecretUse {
    var document: DocumentNode {
        .mapping([
            ("name", .text(name)), ("env", variable.map(DocumentNode.text)), ("to", target.map(DocumentNode.text)),
            ("mode", mode.map { .text("0" + String($0, radix: 8)) }),
        ])
    }
}

extension JobOutput {
    var document: DocumentNode {
        let entries = paths.map { path -> DocumentNode in
            requiredPaths.contains(path)
                ? .text(path) : .mapping([("path", .text(path)), ("optional", .flag(true))])
        }
        var place: (String, DocumentNode?) = ("to", .text(destination.description))
        if case .dataset(let name) = destination { place = ("dataset", .text(name.rawValue)) }
        return .mapping([
            place, ("always", .flagIfSet(isAlwaysStored)), ("paths", entries.isEmpty ? nil : .list(entries)),
            ("login", login.map(DocumentNode.text)),
        ])
    }
}
