import JobModel

/// Reads what each container of a pod has for itself: its program, environment, user and mounts.
struct KubernetesContainer {
    /// The draft of this container.
    let draft: Draft
    let pod: Field

    func read(_ container: Field, data: KubernetesData, fieldRefValues: [String: String]) {
        readVariables(of: container, data: data, fieldRefValues: fieldRefValues)
        container["name"]?.markHandled()
        // In Kubernetes, a port without hostPort is only informational.
        for port in container["ports"]?.elements ?? [] where !draft.isService {
            port.remark(port["hostPort"] == nil ? nil : .ports, RemarkText.ports)
        }
        container["image"]?.copy(to: "image")
        container["workingDir"]?.copy(to: "workingDirectory")
        draft.command = container["command"]?.texts.map(expanded).map(draft.word) ?? []
        draft.arguments = container["args"]?.texts.map(expanded).map(draft.word) ?? []
        func identity(_ key: String) -> Int? {
            let podValue = pod["securityContext"]?[key]?.count
            return container["securityContext"]?[key]?.count ?? podValue
        }
        let group = identity("runAsGroup").map { ":\($0)" }
        if let user = identity("runAsUser") {
            draft.set("user", .text("\(user)\(group ?? "")"))
        } else if group != nil {
            draft.remark(pod.position.line, "runAsGroup", .privileges, "a group is set only with a user; add runAsUser")
        }
    }

    private func readVariables(of container: Field, data: KubernetesData, fieldRefValues: [String: String]) {
        for entry in container["envFrom"]?.elements ?? [] { data.setVariables(from: entry) }
        for entry in container["env"]?.elements ?? [] {
            guard let name = entry["name"]?.text ?? entry.reportInvalid("a name and a value") else { continue }
            guard let source = entry["valueFrom"] else {
                draft.setVariable(name, expanded(entry["value"]?.text ?? "").text)
                continue
            }
            let path = source["fieldRef"]?["fieldPath"]?.text
            if let reference = source["secretKeyRef", "configMapKeyRef"] {
                data.setVariable(name, from: reference)
            } else if let value = path.flatMap({ fieldRefValues[$0] }) {
                draft.setVariable(name, value)
                source.markHandled()
            } else if path == "metadata.namespace" {
                draft.setVariable(name, "default")
                source.remark(nil, "the file names no namespace, so \(name) is 'default'")
            } else {
                source.remark(.variables, "\(name) is not set: there is no pod to take it from")
            }
        }
    }

    /// Expands `$(NAME)` for the variables defined so far, and replaces `$$` with `$`.
    private func expanded(_ text: String) -> [TextSegment] {
        var segments = [TextSegment]()
        var result = ""
        var rest = text[...]
        while let character = rest.popFirst() {
            let name = character == "$" && rest.first == "(" ? rest.dropFirst().prefix(256).prefix { $0 != ")" } : ""
            if !name.isEmpty, rest.dropFirst(name.count + 1).first == ")" {
                if draft.secretVariables[String(name)] != nil {
                    draft.remark(
                        0,
                        "$(\(name))",
                        .secrets,
                        "secrets are not substituted; let a shell expand the variable"
                    )
                }
                if let value = draft.variable(String(name)) {
                    guard draft.countExpansion(value) else { break }
                    segments += [
                        .text(result),
                        value == Draft.taskIndexPlaceholder ? .text(value) : .value(value, of: String(name)),
                    ]
                    result = ""
                } else {
                    result += "$(\(name))"
                }
                rest = rest.dropFirst(name.count + 2)
            } else {
                if character == "$", rest.first == "$" { rest.removeFirst() }
                result.append(character)
            }
        }
        return segments + [.text(result)]
    }
}
