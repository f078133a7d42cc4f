extension JobKey {
    static let files: [JobKey] = [
        JobKey(
            .files,
            "files",
            "a list of at most 64",
            "none",
            "files and folders that are in the container before it starts"
        ),
        JobKey(
            .files,
            "files[].from",
            "a path, an http or https URL, or `s3://BUCKET/KEY`",
            "",
            "a path is a file or folder of the submitting machine; a relative one starts at the folder of the job file"
        ),
        JobKey(.files, "files[].text", "a text of at most 64 KiB", "", "the content, in place of `from`"),
        JobKey(.files, "files[].folder", "`true`", "", "an empty folder, in place of `from`"),
        JobKey(.files, "files[].to", "absolute path in the container, not in a mount", "", "where it is put"),
        JobKey(
            .files,
            "files[].sha256",
            "64 hexadecimal digits",
            "none",
            "other content fails the job; with it a node fetches once, and checkpoints leave the file out"
        ),
        JobKey(.files, "files[].login", "a secret", "none", "`USER:PASSWORD` for a URL; the key for storage"),
        JobKey(.files, "files[].unpack", "`true` or `false`", "`false`", "unpacks a tar or zip into the folder `to`"),
        JobKey(.files, "files[].executable", "`true` or `false`", "as the file that is sent", "whether it can be run"),
        JobKey(
            .files,
            "files[].template",
            "`true` or `false`",
            "`false`",
            "replaces `${NAME}` by the job's variable, and `$${` by `${`, in at most 64 KiB"
        ),
        JobKey(
            .files,
            "envFile",
            "a path of the submitting machine, or a list",
            "none",
            "a `NAME=text` on each line, as Docker reads it; `env` wins over it"
        ),
        JobKey(
            .files,
            "expandCommand",
            "`true` or `false`",
            "`false`",
            "replaces `${NAME}` in `command` and `arguments` by the variable of `env` at the start, so that other users do not see it"
        ),
        JobKey(
            .files,
            "secrets",
            "a list of names, or of the keys below",
            "none",
            "what you stored with `godwit secret set`"
        ),
        JobKey(.files, "secrets[].name", "a secret", "", "which one"),
        JobKey(.files, "secrets[].env", "a name", "none", "the variable that holds it"),
        JobKey(
            .files,
            "secrets[].to",
            "absolute path in the container",
            "`/run/secrets/NAME` without `env`",
            "the file that holds it"
        ),
        JobKey(
            .files,
            "output",
            "a folder, or the keys below",
            "none",
            "stores what the job printed as `stdout` and `stderr` when it ends; a task or turn in a folder of its number"
        ),
        JobKey(
            .files,
            "output.to",
            "a folder of the node, or `s3://BUCKET/PREFIX`",
            "",
            "where; files there are replaced"
        ),
        JobKey(
            .files,
            "output.paths",
            "a list of paths, or of the keys below",
            "none",
            "files and folders that the job has written, stored too, each under its last name; a missing one gives a warning"
        ),
        JobKey(
            .files,
            "output.paths[].path",
            "absolute path in the container",
            "",
            "may have the wildcards `*`, `?`, `[a-z]` and `**`; a match is stored under its path from the first wildcard on"
        ),
        JobKey(.files, "output.paths[].required", "`true` or `false`", "`false`", "the job fails if it is missing"),
        JobKey(.files, "output.login", "a secret", "", "the key for storage"),
        JobKey(
            .files,
            "pull",
            "`newer`, `always` or `missing`",
            "`newer`",
            "`newer` asks the registry at the first start, and takes a node's copy when it does not answer; `always` fails "
                + "then; `missing` asks only when the node has no copy"
        ),
        JobKey(
            .files,
            "registryLogin",
            "a secret",
            "the node's login",
            "`USER:PASSWORD` for the registry of the image"
        ),
    ]
}
