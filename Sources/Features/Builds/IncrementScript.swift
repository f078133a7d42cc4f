import JobModel
import Recipes

/// The parts of a ``BuildScript`` that add a layer to the project's last environment on this node.
///
/// The user's cache has a note about that environment.
struct IncrementScript {
    /// Where the container sees the layout of the project's newest image, if this node has it.
    static let lastImageFolder = "/godwit/last"
    /// How many builds in a row may each add a layer to an environment.
    private static let depthLimit = 16
    /// The most bytes of compressed layers in an image, since each later build compresses them again.
    private static let compressedByteLimit = 128 << 20

    private let increment: Recipe.Increment
    private let isForced: Bool
    private let note: String

    /// Nil for an image that can be shared, because lower layers keep what a later one removes.
    init?(_ increment: Recipe.Increment?, of job: JobSpecification) {
        guard let increment, let output = job.outputDataset, output.isPersonal else { return nil }
        self.increment = increment
        isForced = job.files.pull == .always
        note = "\(BuildScript.cacheFolder)/\(output)-\(increment.lineage.prefix(24))".quotedForShell
    }

    /// Replaces `$dockerfile` if the build can continue from the last environment.
    var choice: [String] {
        let commands = """
            marks=' \(increment.marks.joined(separator: " ")) ' depth=0 last=
            [ ! -e \(note) ] || read -r last lastDigest lastBase lastDepth lastMarks <\(note) || last=
            for mark in $lastMarks; do case $marks in *" $mark "*) ;; *) last= ;; esac; done
            if [ -n "$last" ] && [ "$lastBase" = "$base" ] && [ "$lastDepth" -lt \(Self.depthLimit) ]; then
                echo 'It continues from the last environment.'
                depth=$((lastDepth + 1)) dockerfile=/tmp/Dockerfile
                printf 'FROM %s\\n%s' "$last" \(increment.steps.quotedForShell) >$dockerfile
            fi
            """
        return (isForced ? ["rm -f \(note)"] : []) + [commands]
    }

    /// Exports only the layers that the last image lacks, or else runs `wholeExport`; both set `$digest`.
    ///
    /// buildah skips an uncompressed blob that it finds in its destination, and compresses the other layers. The node
    /// adds the skipped blobs when it stores the image.
    func export(otherwise wholeExport: String) -> String {
        """
        written=0
        if [ "$depth" -gt 0 ] && [ -e "\(Self.lastImageFolder)/blobs/sha256/${lastDigest#sha256:}" ]; then
            ln -s \(Self.lastImageFolder)/blobs/sha256/* blobs/sha256/
            buildah push -q --compression-level 1 --format oci --digestfile /tmp/digest "$image" oci:.
            read -r digest </tmp/digest || :
            for blob in blobs/sha256/*; do
                if [ -L "$blob" ]; then rm "$blob"; else written=$((written + $(wc -c <"$blob"))); fi
            done
        fi
        if [ "$written" -eq 0 ] || [ "$written" -gt \(Self.compressedByteLimit) ]; then
            rm -f blobs/sha256/*
            \(wholeExport)
        fi
        echo "$image $digest $base $depth $marks" >\(note)
        """
    }
}
