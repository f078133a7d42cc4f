package import JobModel

// Detects a file's format. A Godwit file is never taken for another system's, however invalid it is.
extension Draft {
    /// The batch system that a script is written for; nil if the file is not a script.
    static func scriptKind(of lines: [String]) -> ForeignJob.Kind? {
        func hasLineStarting(_ starts: String...) -> Bool {
            lines.contains { line in starts.contains { line.hasPrefix($0) } }
        }
        let namesInterpreter = lines[0].hasPrefix("#!") && !lines[0].contains("godwit")
        let looksLikeGodwitFile = hasLineStarting("image:", "workflow:", "function:", "stack:")
        if !namesInterpreter, looksLikeGodwitFile { return nil }
        if hasLineStarting("#SBATCH") { return .slurm }
        return hasLineStarting("#PBS") ? .pbs : namesInterpreter && !looksLikeGodwitFile ? .slurm : nil
    }

    /// Reads the file into the draft; nil if it is not in another system's format.
    func translate(_ text: String, reader: ForeignJob.Reader) throws(DocumentProblems) -> ForeignJob.Kind? {
        let lines = text.parts(between: "\n")
        func hasLineStarting(_ starts: String...) -> Bool {
            lines.contains { line in starts.contains { line.hasPrefix($0) } }
        }
        if !submitter.inputs.isEmpty, !TOSCATemplate.isTemplate(lines) {
            refuse(.wholeFile, "--input", "only a TOSCA template has inputs; leave it out")
        }
        if let found = submitter.sbatch == nil ? Self.scriptKind(of: lines) : .slurm {
            // A script without directives belongs to the system whose options were given.
            let kind = submitter.qsubOptions.isEmpty || hasLineStarting("#SBATCH") ? found : .pbs
            if !(kind == .pbs ? submitter.sbatchOptions : submitter.qsubOptions).isEmpty {
                let (wrongFlag, rightFlag) = kind == .pbs ? ("--sbatch", "--qsub") : ("--qsub", "--sbatch")
                refuse(.wholeFile, wrongFlag, "this is a \(kind.rawValue); use \(rightFlag)")
            }
            guard !isService else {
                refuseAsJob("a \(kind.rawValue)")
                return kind
            }
            scriptKeys = ScriptKeys(lines, draft: self, reader: reader)
            let script = BatchScript(lines, draft: self)
            if kind == .pbs { PBSScript(script).read() } else { SlurmScript(script).read() }
            return kind
        }
        if hasLineStarting("image:", "workflow:", "function:", "stack:") { return nil }
        let isManifest = hasLineStarting("apiVersion:", "services:", "functions:")
        let kind: ForeignJob.Kind?
        if TOSCATemplate.isTemplate(lines) {
            try TOSCAContainers(template: TOSCATemplate([try reader(text)], draft: self, reader: reader)).read()
            kind = .tosca
        } else if !isManifest, lines.contains(where: { $0.fields.first == "job" && $0.contains("{") }) {
            NomadJob(draft: self).read(Field(try HCL.read(text), draft: self, normalizesKeys: true))
            kind = .nomad
        } else if isManifest {
            kind = translate(try documents(of: text, reader: reader), isJSON: false, reader: reader)
        } else if text.first(where: { !$0.isWhitespace }) == "[",
            let jobs = (try? reader(text)).flatMap(ChronosWorkflow.jobs)
        {
            try ChronosWorkflow(draft: self).read(jobs)
            kind = .chronos
        } else {
            let isJSON = text.first { !$0.isWhitespace } == "{"
            kind = (try? reader(text)).flatMap { translate([$0], isJSON: isJSON, reader: reader) }
        }
        if kind == .chronos, isService { refuseAsJob("a Chronos job") }
        if kind != nil, !submitter.arguments.isEmpty {
            refuse(.wholeFile, "", "only a script takes arguments; write them into the file")
        }
        if kind != nil, !(submitter.sbatchOptions + submitter.qsubOptions).isEmpty {
            refuse(.wholeFile, "", "--sbatch and --qsub are for scripts; write the settings into the file")
        }
        return kind
    }

    private func translate(_ documents: [DocumentNode], isJSON: Bool, reader: ForeignJob.Reader) -> ForeignJob.Kind? {
        guard let root = documents.first else { return nil }
        func has(_ keys: String) -> Bool { root.pairs.contains { keys.fields.contains($0.key.text) } }
        if has("image workflow function stack") { return nil }
        if has("apiVersion") {
            let fields = documents.map { Field($0, draft: self) }
            if isService {
                KubernetesService(draft: self, documents: fields).read()
            } else {
                KubernetesJob(draft: self).read(fields)
            }
            return .kubernetes
        }
        for other in documents.dropFirst() { remark(other.position.line, "", .documents, "only the first one is read") }
        if has("functions") {
            OSCARFunction(draft: self).read(Field(root, draft: self))
            return .oscar
        }
        // Version 1 of the format has the services at the top.
        let isFirstVersion =
            !root.pairs.isEmpty && root.pairs.allSatisfy { $0.value["image"] != nil || $0.value["build"] != nil }
        if has("services include") || isFirstVersion {
            let compose = ComposeService(draft: self)
            compose.read(Field(ComposeProject.whole(root, for: compose, reader: reader), draft: self))
            return .compose
        }
        if has("Job TaskGroups") {
            NomadJob(draft: self).read(Field(root, draft: self, normalizesKeys: true))
            return .nomad
        }
        if has("id"), has("cmd args container") {
            MesosJob(draft: self).readMarathon(Field(root, draft: self))
            return .marathon
        }
        if has("id"), has("apps groups") {
            MarathonGroup(draft: self).read(Field(root, draft: self))
            return .marathon
        }
        let hasShellCommand = root.pairs.contains { $0.key.text == "command" && $0.value.scalar != nil }
        guard isJSON, has("name"), has("parents epsilon owner container") || hasShellCommand && has("schedule mem")
        else { return nil }
        MesosJob(draft: self).readChronos(Field(root, draft: self))
        return .chronos
    }

    private func documents(of text: String, reader: ForeignJob.Reader) throws(DocumentProblems) -> [DocumentNode] {
        var found: [DocumentNode] = []
        for part in try ForeignJob.documentTexts(in: text) {
            let document = try reader(part)
            if !document.isNull { found.append(document) }
        }
        return found
    }
}

extension ForeignJob {
    /// The maximum number of documents in one YAML file.
    private static let documentLimit = 64

    /// The YAML documents between lines of `---`, each padded so that it keeps the line numbers of the file.
    package static func documentTexts(in text: String) throws(DocumentProblems) -> [String] {
        let lines = text.parts(between: "\n")
        let starts = lines.indices.filter { $0 == 0 || lines[$0].hasPrefix("---") && lines[$0].fields.first == "---" }
        guard starts.count <= documentLimit else {
            let message = "the file has more than \(documentLimit) documents; give the job a file of its own"
            throw DocumentProblems([DocumentProblem(position: .wholeFile, path: "", message: message)])
        }
        return zip(starts, starts.dropFirst() + [lines.count]).map { start, end in
            String(repeating: "\n", count: start) + lines[start..<end].joined(separator: "\n")
                + (end < lines.count ? "\n" : "")
        }
    }
}
