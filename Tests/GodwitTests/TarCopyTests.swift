import LinuxSystem
import Testing

@testable import godwit

/// `job cp` without the container: its two tars must leave what `cp -r` leaves.
struct TarCopyTests {
    private static let script = """
        mkdir -p "$1" && cd "$1" && mkdir -p dir/sub into && echo a >dir/sub/a && echo f >file && echo old >old
        ln dir/sub/a dir/hard && ln -s ./sub/a dir/inner && ln -s dir link && ln -s file filelink && ln -s into way
        """

    private func shell(_ script: String, _ words: [String]) async throws -> (isSuccess: Bool, text: String) {
        let command = ProgramCommand("bash", ["-o", "pipefail", "-c", script, "bash"] + words)
        let result = try await ProcessRunner.run(command, timeout: .seconds(120))
        return (result.isSuccess, result.errorMessage)
    }

    @Test(arguments: ["file", "file/", "filelink", "dir", "dir/", "dir/.", "link", "link/", "link/.", "link/sub"])
    func `It copies as cp does`(source: String) async throws {
        let root = "/tmp/godwit-cp-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(root) }
        var destinations = ["into", "new"]
        if source == "dir" { destinations += ["into/", "way", #"into/a, &\b"#] }
        if source.hasPrefix("file") { destinations.append("old") }
        if ["file", "dir"].contains(source) { destinations.append("new/") }
        for (number, destination) in destinations.enumerated() {
            let model = "\(root)/\(number)"
            let expected = try await shell(Self.script + "\ncp -r \"$2\" \"$3\"", [model, source, destination])
            for isUpload in [false, true] {
                let isFolder = ["into", "into/", "way"].contains(destination)
                let (own, remote) = TarCopy(source: source, destination: destination, isFolder: isFolder)
                    .arguments(isUpload: isUpload)
                let (packing, unpacking) = isUpload ? (own, remote) : (remote, own)
                let count = packing.count
                let copy = try await shell(
                    Self.script + "\ntar \"${@:2:\(count)}\" | tar \"${@:\(count + 2)}\"",
                    ["\(model)-\(isUpload)"] + packing + unpacking
                )
                let same = try await shell(
                    "diff -r --no-dereference \"$1\" \"$2\" >&2",
                    [model, "\(model)-\(isUpload)"]
                )
                #expect(copy.isSuccess == expected.isSuccess, "\(destination), \(isUpload): \(copy.text)")
                #expect(same.isSuccess, "\(destination), \(isUpload): \(same.text)")
            }
        }
    }
}
