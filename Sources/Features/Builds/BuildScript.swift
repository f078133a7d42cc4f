import Containers
import JobModel
import Recipes

/// The files and the command of a build's container.
struct BuildScript {
    /// Where the container sees its user's layer cache.
    static let cacheFolder = "/godwit/cache"
    /// The label that holds the commit of a git source.
    private static let commitLabel = "org.opencontainers.image.revision"
    private static let recipeFolder = "/godwit/recipe"
    private static let scriptPath = "/godwit/build"
    private static let ignorePath = "/godwit/ignore"
    private static let secretsFolder = "/run/secrets"
    /// buildah passes these to every step, and keeps them out of the image.
    private static let proxyVariables = ["http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy"]
    /// `PIP_SRC` is where `-e git+URL` is cloned, which would otherwise be the read-only context.
    private static let pipDefaults = [
        "PIP_BREAK_SYSTEM_PACKAGES": "1", "PIP_ROOT_USER_ACTION": "ignore", "PIP_DISABLE_PIP_VERSION_CHECK": "1",
        "PIP_NO_CACHE_DIR": "1", "PIP_NO_INPUT": "1", "PIP_SRC": "/usr/local/src",
    ]
    /// Without a network, a download fails at once, and local packages are still installed.
    private static let offlineDefaults = [
        "PIP_RETRIES": "0", "CONDA_REMOTE_MAX_RETRIES": "0", "APT_CONFIG": "\(Recipe.filesFolder)/offline-apt.conf",
    ]
    /// Writes the image's layout to the working directory, and sets `$digest`.
    ///
    /// The layers stay uncompressed. gzip would take longer than most builds, for the base again in each of them.
    private static let export = """
        buildah push -q --disable-compression --format oci --digestfile /tmp/digest "$image" dir:blobs/sha256
        read -r digest </tmp/digest || :
        size=$(wc -c <blobs/sha256/manifest.json)
        mv blobs/sha256/manifest.json "blobs/sha256/${digest#sha256:}"
        rm blobs/sha256/version
        echo '{"imageLayoutVersion":"1.0.0"}' >oci-layout
        printf '{"schemaVersion":2,"manifests":[{"mediaType":"%s","digest":"%s","size":%s}]}' \\
            application/vnd.oci.image.manifest.v1+json "$digest" "$size" >index.json
        """
    /// The start of the line that announces the test.
    static let testMark = "TEST: "

    let recipe: Recipe
    let options: BuildOptions
    /// The job with its decrypted environment.
    let job: JobSpecification
    let commit: String?
    /// The node's variables, which those of the job override.
    let siteEnvironment: [JobSpecification.EnvironmentVariable]
    /// The certificates that the node trusts, in PEM.
    let authorities: [UInt8]

    /// Where the container sees a base image.
    static func folder(ofBase index: Int) -> String { "/godwit/bases/\(index)" }

    var command: [String] { ["sh", Self.scriptPath] }

    /// The container's environment; the job's other variables could break buildah, and reach steps through a file.
    var environment: [JobSpecification.EnvironmentVariable] {
        givenVariables.filter { Self.proxyVariables.contains($0.name.lowercased()) }
    }

    private var givenVariables: [JobSpecification.EnvironmentVariable] {
        siteEnvironment.filter { site in !job.environment.contains { $0.name == site.name } } + job.environment
    }

    var files: [ContainerFile] {
        let storage = "driver = \"overlay\"\ngraphroot = \"\(Self.cacheFolder)/storage\"\nrunroot = \"/run/storage\""
        var texts = [
            Self.scriptPath: script,
            "/godwit/Dockerfile": recipe.dockerfile,
            "\(Self.recipeFolder)/env": variables.map { "export \($0)=\($1.quotedForShell)\n" }.joined(),
            "\(Self.recipeFolder)/offline-apt.conf": "Acquire::Retries \"0\";\n",
            // The node has checked the signatures of the bases.
            "/etc/containers/policy.json": #"{"default": [{"type": "insecureAcceptAnything"}]}"#,
            // The container cannot raise its limits.
            "/etc/containers/containers.conf": "[containers]\ndefault_ulimits = []\n",
            "/etc/containers/storage.conf": "[storage]\n\(storage)\n",
        ]
        texts[Self.ignorePath] = recipe.ignoreRules
        for (name, text) in recipe.files ?? [:] { texts["\(Self.recipeFolder)/\(name)"] = text }
        let written = texts.sorted { $0.key < $1.key }.map {
            ContainerFile(.bytes(Array($0.value.utf8), mode: 0o444), at: $0.key)
        }
        // Newer versions of buildah do not start without this program, although chroot isolation never runs it.
        let networkHelper = ContainerFile(.bytes([], mode: 0o555), at: "/usr/libexec/podman/netavark")
        let certificates = ContainerFile(.bytes(authorities, mode: 0o444), at: "\(Self.recipeFolder)/authorities.pem")
        return written + [
            certificates, networkHelper, ContainerFile(.folder, at: BuildSettings.layoutFolder + "/blobs/sha256"),
        ]
    }

    private var context: String { BuildSettings.sourceFolder + (options.folder.map { "/\($0)" } ?? "") }

    private var secretPaths: [String] { job.files.secrets.compactMap(\.target) }

    /// The variables of the steps that Godwit defines: those of a generated Dockerfile, and the test.
    private var variables: [(key: String, value: String)] {
        var values = Self.pipDefaults.merging(job.hasOnlyLoopback ? Self.offlineDefaults : [:]) { $1 }
        for variable in givenVariables where variable.name.wholeMatch(of: /[A-Za-z_][A-Za-z0-9_]*/) != nil {
            values[variable.name] = variable.value
        }
        return values.sorted { $0.key < $1.key }
    }

    /// The mounts of the same steps.
    private var volumes: [String] {
        ["-v", "\(Self.recipeFolder):\(Recipe.filesFolder):ro"]
            + (secretPaths.isEmpty ? [] : ["-v", "\(Self.secretsFolder):\(Self.secretsFolder):ro"])
    }

    private var buildArguments: [String] {
        // Only Docker's format keeps `SHELL` from one step to the next.
        var words = ["--format", "docker", "--layers", "--force-rm", "--pull-never", "--iidfile", "/tmp/id"]
        if job.files.pull == .always { words.append("--no-cache") }
        words += options.arguments.flatMap { ["--build-arg", "\($0.name)=\($0.value)"] }
        words += secretPaths.flatMap { ["--secret", "id=\($0.dropFirst(Self.secretsFolder.count + 1)),src=\($0)"] }
        if let commit { words += ["--label", "\(Self.commitLabel)=\(commit)"] }
        if recipe.ignoreRules != nil { words += ["--ignorefile", Self.ignorePath] }
        if recipe.files != nil { words += volumes + ["-v", "/godwit/context:\(Recipe.contextFolder):ro"] }
        return words
    }

    private var buildCommands: [String] {
        let build = "buildah build $limits \(line(buildArguments)) -f \"$dockerfile\""
        guard recipe.mountsFiles else { return ["\(build) \(context.quotedForShell)"] }
        // Newer versions of buildah open a mounted file for writing, so they need a copy of the read-only context.
        return [
            "copy=$(buildah from scratch)", "trap 'buildah rm \"$copy\" >/dev/null' EXIT",
            "buildah copy -q \"$copy\" \(context.quotedForShell) /", "writable=$(buildah mount \"$copy\")",
            "\(build) \"$writable\"", "trap - EXIT", "buildah rm \"$copy\" >/dev/null",
        ]
    }

    /// Adds the variables that only the built environment can tell, with a second Dockerfile.
    private var activationCommands: [String] {
        guard recipe.hasActivation else { return [] }
        return [
            "container=$(buildah from --pull-never \"$image\")",
            "read -r variables <\"$(buildah mount \"$container\")\(Recipe.activationPath)\"",
            "buildah rm \"$container\" >/dev/null",
            #"printf 'FROM %s\n%s\n' "$image" "$variables" >/tmp/Dockerfile"#,
            "buildah build -q --format docker --layers --pull-never --iidfile /tmp/id -f /tmp/Dockerfile "
                + "\(Self.recipeFolder) >/dev/null", "read -r image </tmp/id || :",
        ]
    }

    private var testCommands: [String] {
        guard !options.test.isEmpty else { return [] }
        var commands = [
            "printf '%s\\n' \((Self.testMark + options.test.joined(separator: " ")).quotedForShell)",
            "container=$(buildah from --pull-never \"$image\")",
            "trap 'buildah rm \"$container\" >/dev/null' EXIT",
            variablesCommand,
        ]
        var words = volumes
        if options.isEnvironmentOnly {
            commands.append("buildah copy -q \"$container\" \(line([context, Recipe.projectFolder]))")
            words += ["--workingdir", Recipe.projectFolder]
        }
        return commands + ["buildah run $limits \(line(words)) \"$container\" -- \(line(options.test))"]
    }

    /// Gives the test its ``variables``, without a shell in the image.
    ///
    /// Every user of the node can read arguments, so the values pass through buildah's environment. They have other
    /// names there, because a variable such as `TMPDIR` would affect buildah itself.
    private var variablesCommand: String {
        var assignments = ""
        var settings: [String] = []
        for (index, (name, value)) in variables.enumerated() {
            let carrier = "GODWIT_VALUE_\(index)"
            assignments += "\(carrier)=\(value.quotedForShell) "
            // These copy, rename and remove the variable; buildah copies no empty one.
            settings += value.isEmpty ? ["\(name)="] : [carrier, "\(name)=$\(carrier)", "\(carrier)-"]
        }
        return "\(assignments)buildah config \(line(settings.map { "--env=" + $0 })) \"$container\""
    }

    private var script: String {
        let bases = recipe.bases.enumerated().flatMap { index, base in
            [
                "base=$(buildah pull -q dir:\(Self.folder(ofBase: index)))",
                "buildah tag \"$base\" \(base.localName.quotedForShell)",
            ]
        }
        let increment = IncrementScript(recipe.increment, of: job)
        return """
            set -e
            exec 2>&1
            export BUILDAH_ISOLATION=chroot TMPDIR=\(Self.cacheFolder)
            limits='--cap-drop CAP_NET_RAW'
            printf 'Building from %s.\\n' \(recipe.summary.quotedForShell)
            ln -s \(context.quotedForShell) /godwit/context
            \(bases.joined(separator: "\n"))
            dockerfile=/godwit/Dockerfile
            \(((increment?.choice ?? []) + buildCommands).joined(separator: "\n"))
            read -r image </tmp/id || :
            \((activationCommands + testCommands).joined(separator: "\n"))
            cd \(BuildSettings.layoutFolder)
            \(increment?.export(otherwise: Self.export) ?? Self.export)
            echo "Built $digest."

            """
    }

    private func line(_ words: [String]) -> String { words.map(\.quotedForShell).joined(separator: " ") }
}
