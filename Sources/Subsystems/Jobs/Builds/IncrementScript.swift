import JobModel
import Recipes

/// The parts of a ``BuildScript`` that add a layer to the project's last environment on this node.
///
/// The user's cache has a note about that environment, and the exported layers of its last whole build.
struct IncrementScript {
    /// How many builds in a row may each add a layer to an environment.
    private static let depthLimit = 16

    private let increment: Recipe.Increment
    private let isForced: Bool
    /// The start of the paths of the project's files in the cache.
    private let prefix: String

    /// Nil for an image that can be shared, because lower layers keep what a later one removes.
    init?(_ increment: Recipe.Increment?, of job: JobSpecification) {
        guard let increment, let output = job.outputDataset, output.isPersonal else { return nil }
        self.increment = increment
        isForced = job.files.pull == .always
        prefix = "\(BuildScript.cacheFolder)/\(output).".quotedForShell
    }

    private var note: String { prefix + increment.lineage.prefix(24) }

    /// Replaces `$dockerfile` if the build can continue from the last environment.
    var choice: [String] {
        let commands = """
            marks=' \(increment.marks.joined(separator: " ")) ' depth=0 last=
            [ ! -e \(note) ] || read -r last whole lastBase lastDepth lastMarks <\(note) || last=
            for mark in $lastMarks; do case $marks in *" $mark "*) ;; *) last= ;; esac; done
            if [ -n "$last" ] && [ "$lastBase" = "$base" ] && [ "$lastDepth" -lt \(Self.depthLimit) ]; then
                echo 'It continues from the last environment.'
                depth=$((lastDepth + 1)) dockerfile=/tmp/Dockerfile
                printf 'FROM %s\\n%s' "$last" \(increment.steps.quotedForShell) >$dockerfile
            fi
            """
        return (isForced ? ["rm -f \(note)"] : []) + [commands]
    }

    /// Exports only the added layers, or else runs `wholeExport` and keeps its layers for the next build.
    ///
    /// A copy is several times as fast as an export. Another build of the project may delete the kept layers at any
    /// time, and a full disk is no reason to fail a build that does not need them.
    func export(otherwise wholeExport: String) -> String {
        """
        if [ "$depth" -gt 0 ] && cp -R \(prefix)"layers-$whole" blobs/sha256 2>/dev/null; then
            buildah push -q --compression-level 0 --format oci --digestfile /tmp/digest "$image" oci:.
        else
            rm -rf blobs/sha256
            \(wholeExport)
            whole=${image#sha256:} new=\(prefix)"layers-new-${image#sha256:}"
            rm -rf \(prefix)layers-* 2>/dev/null || :
            { cp -RT blobs/sha256 "$new" && mv -T "$new" \(prefix)"layers-$whole"; } 2>/dev/null || rm -rf "$new"
        fi
        echo "$image $whole $base $depth $marks" >\(note)
        """
    }
}
