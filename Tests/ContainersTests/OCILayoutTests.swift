import LinuxSystem
import Testing

@testable import Containers

@Suite struct OCILayoutTests {
    /// A layout with these images, each with its annotations, as `docker save` writes it; its file `blobs/sha256/N` is
    /// the manifest of image N.
    private static func run(_ images: [[String: String]], _ body: (OCILayout) throws -> Void) throws {
        let folder = "/tmp/godwit-layout-test-\(images.count)-\(UInt32.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(folder) }
        try FileSystem.createFolder("\(folder)/blobs/sha256")
        let entries = images.enumerated().map { index, annotations in
            let pairs = annotations.map { "\"\($0.key)\": \"\($0.value)\"" }.joined(separator: ", ")
            return "{\"digest\": \"sha256:\(index)\", \"annotations\": {\(pairs)}}"
        }
        try FileSystem.writeAtomically("{\"imageLayoutVersion\": \"1.0.0\"}", to: "\(folder)/oci-layout")
        try FileSystem.writeAtomically(
            "{\"schemaVersion\": 2, \"manifests\": [\(entries.joined(separator: ", "))]}",
            to: "\(folder)/index.json"
        )
        for index in images.indices {
            let manifest = "{\"schemaVersion\": 2, \"config\": {\"digest\": \"sha256:c\"}, \"layers\": []}"
            try FileSystem.writeAtomically(manifest, to: "\(folder)/blobs/sha256/\(index)")
        }
        try FileSystem.writeAtomically("{}", to: "\(folder)/blobs/sha256/c")
        try body(OCILayout(folder: folder, name: "x.tar"))
    }

    private static func saved(_ name: String) -> [String: String] {
        let tag = name.split(separator: ":").last.map(String.init) ?? ""
        return [OCIImage.dockerNameAnnotation: "docker.io/library/\(name)", OCIImage.nameAnnotation: tag]
    }

    @Test func `The named image of a tar is selected, and an ambiguous name is rejected`() throws {
        try Self.run([Self.saved("app:latest"), Self.saved("db:latest"), Self.saved("db:1")]) { layout throws in
            #expect(try layout.image("db:latest").digest == "sha256:1")
            #expect(try layout.image("docker.io/library/app:latest").digest == "sha256:0")
            #expect(try layout.image("1").digest == "sha256:2")
            for reference in [nil, "latest"] {
                let error = #expect(throws: ContainerError.self) { try layout.image(reference) }
                #expect(error?.code == .imageMissing && error?.remedy.contains("docker.io/library/db:latest") == true)
            }
            #expect(throws: ContainerError.self) { try layout.image("app:1") }
        }
        try Self.run([Self.saved("app:latest"), Self.saved("db:1")]) { layout throws in
            #expect(try layout.image(nil).digest == "sha256:0")
        }
    }
}
