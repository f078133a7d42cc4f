import Testing

@testable import ClusterModel
@testable import JobFile

struct RegistryReferenceTests {
    private let digest = "sha256:" + String(repeating: "0f", count: 32)

    @Test(arguments: [
        "python", "python:3.12-slim", "library/python:3", "ghcr.io/astral-sh/uv:latest", "localhost/a",
        "localhost:5000/a/b:V1",
        "registry.example:443/a__b/c-d.e", "busybox:_x", "oci:1",
    ])
    func `A name as Docker reads it is looked for in a registry`(name: String) {
        #expect(RegistryReference.skopeoReference(name) == "docker://\(name)")
        #expect(RegistryReference.skopeoReference("\(name)@\(digest)") == "docker://\(name)@\(digest)")
    }

    @Test(arguments: [
        "docker://python", "oci:/srv/layout:one", "oci-archive:/srv/a.tar", "docker-archive:/srv/a.tar", "dir:/srv/a",
        "docker-daemon:a:latest", "containers-storage:a",
    ])
    func `A reference with a transport stays as it is`(reference: String) {
        #expect(RegistryReference.skopeoReference(reference) == reference)
    }

    @Test(arguments: [
        "", "Python", "~/image", "a//b", "/a", "a/", "a:", "a:b:c", "a b", "-a", "a..b", "a___b", "python@sha256:12",
        "host:port/a", "oci:layout/a", "é", "image.tar", "images/a.sif",
    ])
    func `Anything else is none`(text: String) {
        #expect(RegistryReference.skopeoReference(text) == nil)
    }
}
