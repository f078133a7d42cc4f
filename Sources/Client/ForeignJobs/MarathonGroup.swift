import JobModel

/// Converts the apps of a Marathon group and its subgroups to the services of one stack.
struct MarathonGroup {
    private struct App {
        let field: Field
        let id: String
        /// The absolute IDs of the apps and groups that it or one of its groups depends on.
        let dependencies: [String]
    }

    let draft: Draft

    func read(_ root: Field) {
        guard draft.isService else {
            return draft.refuse(root.position, "", "a group has several apps; use 'godwit service apply'")
        }
        let group = absolute(root["id"]?.text ?? "", from: "/")
        let all = apps(in: root, id: group, inheriting: [])
        guard let field = draft.chooseService(among: all.map(\.field)),
            let app = all.first(where: { $0.field === field })
        else { return draft.refuse(root.position, "apps", "the group has no app; add one") }
        if !app.id.isContained(in: group) {
            draft.refuse(
                field.position,
                field.path,
                "the app's ID is not in its group \(group.prefix(100)); correct it"
            )
        }
        func name(of id: String) -> String { label(from: String(id.dropFirst(group.count))) }
        draft.stack = draft.stack ?? (group == "/" ? "default" : label(from: group))
        MesosJob(draft: draft).readMarathon(field, id: app.id)
        draft.name = name(of: app.id)
        draft.serviceDependencies = []
        for id in app.dependencies {
            let members = all.filter { $0.id.isContained(in: id) }
            // An app of another file has the service name that its ID gives.
            if members.isEmpty { draft.waitForService(id) }
            for member in members where member.id != app.id { draft.waitForService(name(of: member.id)) }
        }
        for other in all { other.field.markHandled() }
        root.remarkOnUnreadFields([
            UnsupportedKeys("version enforceRole", nil, RemarkText.bookkeeping),
            UnsupportedKeys("pods", .containers, "pods are not converted, and do not run"),
        ])
    }

    private func apps(in group: Field, id: String, inheriting inherited: [String]) -> [App] {
        func dependencies(of field: Field) -> [String] {
            (field["dependencies"]?.texts ?? []).map { absolute($0, from: id) }
        }
        func identifier(of field: Field) -> String {
            absolute(field["id"]?.text ?? field.reportInvalid("an id") ?? "", from: id)
        }
        let common = inherited + dependencies(of: group)
        let own: [App] = (group["apps"]?.elements ?? []).map {
            App(field: $0, id: identifier(of: $0), dependencies: common + dependencies(of: $0))
        }
        return own
            + (group["groups"]?.elements ?? []).flatMap { apps(in: $0, id: identifier(of: $0), inheriting: common) }
    }
}
