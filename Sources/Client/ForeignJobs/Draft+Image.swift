import JobModel

// Chooses the job's image, or the node's installed software in place of an image.
extension Draft {
    /// The node folders that are mounted read-only into a job without an image.
    static let programFolders = "/usr /bin /sbin /lib /lib32 /lib64 /libx32 /etc /opt".fields

    /// Whether the job uses the node's software instead of an image.
    ///
    /// Valid only after the file's image key has been read.
    var runsOnNodeFiles: Bool {
        guard case .rootFolder(let path) = submitter.image ?? (has("image") ? nil : submitter.defaultImage) else {
            return false
        }
        return absolute(path, from: "/") == "/"
    }

    /// The folders that the node mounts automatically into a job without an image.
    var automaticMounts: [String] { runsOnNodeFiles ? submitter.automaticMounts.map { absolute($0, from: "/") } : [] }

    /// The source of the job's programs, for messages.
    var softwareDescription: String { runsOnNodeFiles ? "the node" : "the image" }

    /// Describes the files that the job can see, for messages.
    var visibleFilesDescription: String {
        let base = runsOnNodeFiles ? "the node's programs, read-only" : "the image"
        let folders = automaticMounts + mounts.map(\.source)
        return folders.isEmpty ? base : "\(base)\(runsOnNodeFiles ? "," : "") and \(folders.joined(separator: ", "))"
    }

    /// Whether an absolute path is inside a node folder that is mounted, explicitly or automatically.
    func isMounted(_ path: String) -> Bool {
        (mounts.map(\.target) + automaticMounts).contains { path.isContained(in: $0) }
    }

    /// Whether an absolute path probably exists in the container even if nothing is mounted there.
    func containerHas(_ path: String) -> Bool {
        let builtInFolders = "/dev /proc /sys /tmp".fields + (runsOnNodeFiles ? [] : ["/var", "/run"])
        return (Self.programFolders + builtInFolders + containerFiles.map(\.target)).contains {
            path.isContained(in: $0)
        }
    }

    /// Adds a remark on the files that a task can see, if the original system ran it without a container.
    func remarkOnVisibleFiles(line: Int, subject: String) {
        guard runsOnNodeFiles else {
            let reason = "in the original system it sees the node's files; here it sees only \(visibleFilesDescription)"
            return remark(line, subject, .paths, reason)
        }
        remark(line, subject, nil, "it sees only \(visibleFilesDescription)")
        // A Marathon app ID looks like a path but is not one.
        var reported: Set<String> = [variable("MARATHON_APP_ID") ?? ""]
        for word in (command + arguments + variables.map(\.value)).flatMap(pathWords)
        where word.hasPrefix("/") && word.dropFirst().first?.isLetter == true && reported.insert(word).inserted {
            let path = absolute(word, from: "/")
            if !isMounted(path), !containerHas(path) { remark(0, word, .paths, RemarkText.pathNotMounted) }
        }
    }

    func chooseImage() {
        let isOnNode = runsOnNodeFiles
        if has("image"), submitter.image != nil { remark(0, "--image", nil, "it replaces the file's image") }
        guard submitter.image != nil || !has("image") else { return }
        let reason = submitter.image == nil ? "the cluster's default" : "from --image"
        let imageDescription: String
        switch submitter.image ?? submitter.defaultImage {
        case .named(let text):
            imageDescription = text
            set("image", .text(text), because: reason)
        case .rootFolder(let path):
            imageDescription = isOnNode ? "the node's own programs" : path
            set("image", .mapping([("rootfs", .text(path))]), because: reason)
        case nil:
            guard problems.isEmpty else { return }
            let flag = submitter.sbatch == nil ? "--image" : "--container-image"
            let remedy =
                "name one that has its programs, as in \(flag) python:3.12 or \(flag) ./folder; "
                + "administrators can set a default with 'godwit access scripts'"
            return refuse(.wholeFile, "image", "the file names no image, and every job runs in one; \(remedy)")
        }
        if submitter.image == nil {
            remark(0, "", nil, "the file names no image; the cluster's default is \(imageDescription)")
        }
        guard isOnNode, let user = remove("user") else { return }
        remark(user.position.line, "user", .privileges, "with the node's software, a job runs as your Unix user")
    }
}
