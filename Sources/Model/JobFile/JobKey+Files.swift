import JobModel

extension JobKey {
    static let files: [JobKey] = [
        JobKey("files", "a list of at most 4096", default: "none")
            .help("input files and folders, placed in the container before it starts")
            .field(\.files.inputs, read: { $0.inputs($1) }, write: { .list($0.map(\.document)) }),
        JobKey("files[].from", "a path, an http, https or file URL, or `s3://BUCKET/KEY`").private()
            .help(
                "a path is a file or folder on the submitting machine, relative to the job file's folder. "
                    + "`file:///PATH` is a path on the node, and `s3://BUCKET/PREFIX/` is a folder in S3"
            ),
        JobKey("files[].text", "a text of at most 256 KiB").private().help("the file's content, instead of `from`"),
        JobKey("files[].folder", "`true`").help("creates an empty folder, instead of `from`"),
        JobKey("files[].to", "absolute path in the container, not in a mount").help("the destination"),
        JobKey("files[].sha256", "64 hexadecimal digits", default: "none")
            .help(
                "the expected checksum; a mismatch fails the job. With it, nodes cache the file and checkpoints "
                    + "omit it"
            ),
        JobKey("files[].login", "a secret", default: "none").help(
            "a secret with `USER:PASSWORD` for a URL, or the credentials for S3 unless the bucket is public"
        ),
        JobKey("files[].exclude", "a list of patterns, as in `.gitignore`", default: "none")
            .help("what the upload of a folder leaves out, such as `[.git, \"*.log\"]`"),
        JobKey("files[].readOnly", "`true` or `false`", default: "`false`")
            .help("mounts an upload read-only, also inside a volume; it hides the image's files at `to`"),
        JobKey("files[].intoVolume", "`true` or `false`", default: "`false`")
            .help("adds the new and changed files of an uploaded folder to the volume that is mounted at `to`"),
        JobKey("files[].unpack", "`true` or `false`", default: "`false`")
            .help("unpacks a tar or zip into the folder `to`"),
        JobKey("files[].executable", "`true` or `false`", default: "the source file's mode")
            .help("whether the file is executable"),
        JobKey("files[].template", "`true` or `false`", default: "`false`")
            .help(
                "replaces `${NAME}` with the job's environment variable, and `$${` with `${`, in files of at "
                    + "most 64 KiB"
            ),
        JobKey("envFile", "a path on the submitting machine, or a list", default: "none")
            .help("files with one `NAME=value` per line, in Docker's format; `env` overrides them")
            .field(\.files.environmentFiles, read: { $0.environmentFiles($1) }, write: DocumentNode.texts),
        JobKey("expandCommand", "`true` or `false`", default: "`false`")
            .help(
                "expands `${NAME}` in `command` and `arguments` from `env` when the job starts, so that other "
                    + "users do not see the value"
            )
            .field(\.files.expandsCommand, .flag),
        JobKey("secrets", "a list of names, or of the keys below", default: "none")
            .help("secrets that you stored with `godwit secret set`")
            .field(\.files.secrets, read: { $0.secrets($1) }, write: { .list($0.map(\.document)) }),
        JobKey("secrets[].name", "a secret").help("the secret's name"),
        JobKey("secrets[].env", "a name", default: "none").help("the environment variable that receives it"),
        JobKey("secrets[].to", "absolute path in the container", default: "`/run/secrets/NAME` without `env`")
            .help("the file that receives it"),
        JobKey("secrets[].mode", "octal, at most `0777`", default: "`0400`")
            .help("the file's permissions; with `0444`, a program can read it after it has changed its user"),
        JobKey("output", "a folder, or the keys below", default: "none")
            .help(
                "stores the job's output as `stdout` and `stderr` when it ends; each task or run gets a "
                    + "numbered folder"
            )
            .custom { parser, root in
                guard let node = root["output"] else { return }
                let output = parser.output(node)
                parser.job.files.output = output
            } write: { job in
                let document = job.files.output?.document
                return job.outputPrefix.flatMap { document?.setting("prefix", to: .text($0)) } ?? document
            },
        JobKey("output.to", "a folder on the node, or `s3://BUCKET/PREFIX`").help(
            "the destination; an earlier result is moved aside"
        ),
        JobKey("output.dataset", "the name of a dataset")
            .help("instead of `to`: the output becomes a new version of it; a missing dataset is created"),
        JobKey("output.always", "`true` or `false`", default: "`false`")
            .help("with `dataset`: the version is written also when the program fails or is stopped"),
        JobKey("output.paths", "a list of paths, or of the keys below", default: "none")
            .help(
                "files and folders in the container to store as well, each under its base name; the job fails "
                    + "if one is missing"
            ),
        JobKey("output.paths[].path", "absolute path in the container")
            .help(
                "may have the wildcards `*`, `?`, `[a-z]` and `**`; a match is stored relative to the last "
                    + "folder before the first wildcard"
            ),
        JobKey("output.paths[].optional", "`true` or `false`", default: "`false`")
            .help("the job may complete without it"),
        JobKey("output.paths[].required", "`true` or `false`", default: "`true`")
            .help("the opposite of `optional`"),
        JobKey("output.prefix", "absolute path in the container", default: "none")
            .help("a folder that holds all `paths`; they are then stored under their paths relative to it"),
        JobKey("output.login", "a secret").help("a secret with the credentials for S3"),
        JobKey("pull", "`newer`, `always` or `missing`", default: "`newer`")
            .help(
                "the pull policy: `newer` checks the registry at the first start, and uses the node's copy if "
                    + "it is unreachable; `always` fails in that case; `missing` pulls only if the node has no copy"
            )
            .field(\.files.pull, read: { $0.pullPolicy($1) }, write: { $0.map { .text($0.rawValue) } }),
        JobKey("registryLogin", "a secret", default: "the node's login")
            .help("a secret with `USER:PASSWORD` for the image's registry")
            .optionalField(\.files.registryLogin, .text { $0.secretName($1, $2) }),
        JobKey("stdin", "absolute path in the container, or one of the keys below", default: "no input")
            .help("the file that the program reads as its standard input, with `$GODWIT_TASK_INDEX` filled in")
            .extra(since: 10, .text { $0.standardInput($1, $2) }),
        JobKey("stdin.text", "a text of at most 64 KiB").private().help("the input itself; it is as private as `env`"),
        JobKey("stdin.from", "a path, or an http or https URL").private()
            .help("a file on the submitting machine or on a web server, as in `files`"),
        JobKey.check("checkFiles") { $0.checkFiles($1) },
    ]
}

extension JobSpecificationParser {
    /// Reads `stdin`, and returns the path in the container from which the program reads its input.
    ///
    /// With `stdin.text` or `stdin.from`, an entry is added to `files` that creates the file at that path.
    fileprivate mutating func standardInput(_ node: DocumentNode, _ path: String) -> String? {
        if job.container.isAttended {
            reader.report(node.position, path, "an interactive job reads from its client; remove `stdin` or `attended`")
        }
        let example = "write a path in the container, {text: TEXT} or {from: ./FILE}"
        guard case .mapping = node.content, let mapping = reader.mapping(node, path: path) else {
            if case .scalar(let text, _) = node.content, text.hasPrefix("/"), text.utf8.count <= 4096 {
                return containerPath(node, path)
            }
            // The message does not quote the value, which may be private.
            reader.report(node.position, path, "expected an absolute path; \(example)")
            return nil
        }
        var input: InputFile.Source?
        switch (mapping["text"], mapping["from"]) {
        case (let value?, nil):
            input = reader.text(value, path: "\(path).text").map { .text($0) }
            if case .text(let text) = input, text.utf8.count > InputFile.textLimit {
                reader.report(value.position, "\(path).text", "it is longer than 64 KiB; name a file in `from`")
            }
        case (nil, let value?):
            input = source(value, "\(path).from")
            if case .storage = input {
                reader.report(
                    value.position,
                    "\(path).from",
                    "it cannot come from S3 directly; list the object in `files` and name its path"
                )
            }
        default: reader.report(node.position, path, "expected one of text and from; \(example)")
        }
        guard let input else { return nil }
        let target = "/.godwit-stdin"
        let others = job.files.inputs.filter { $0.target != target }
        if others.count == JobFiles.fileLimit {
            reader.report(
                node.position,
                path,
                "it exceeds the limit of \(JobFiles.fileLimit) `files`; remove one of them"
            )
        }
        job.files.inputs = others + [InputFile(input, target: target)]
        return target
    }
}
