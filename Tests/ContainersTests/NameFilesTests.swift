import JobModel
import LinuxSystem
import Testing

@testable import Containers

@Suite struct NameFilesTests {
    @Test func `A container on the node's network finds its own name beside the node's`() {
        let node = "127.0.0.1 localhost\n10.0.0.7\tknot knot.example # ours\n"
        #expect(NameFiles.hosts("train", node: node) == node + "127.0.0.1\ttrain\n")
        #expect(NameFiles.hosts("Knot", node: node) == node, "the node's own address for that name is better")
        #expect(NameFiles.hosts("ours", node: node).hasSuffix("127.0.0.1\tours\n"), "a comment names nobody")
        #expect(NameFiles.hosts("train", node: "") == "127.0.0.1\tlocalhost\n127.0.0.1\ttrain\n")
        #expect(NameFiles.hosts("a", node: "::1 localhost") == "::1 localhost\n127.0.0.1\ta\n")
    }

    @Test func `A resolver on the node's loopback interface is replaced by the servers that it asks`() {
        let stub = "nameserver 127.0.0.53\noptions edns0\nsearch example\n"
        let real = "nameserver 10.0.0.1\nsearch example\n"
        #expect(NameFiles.resolver(node: stub, upstream: [real]) == real)
        let own = [false, true].map {
            NameFiles.resolver(node: real + "options rotate edns0", server: "S", keepsServers: $0)
        }
        #expect(own == ["search example\n", real].map { "nameserver S\n\($0)options edns0\n" })
        #expect(NameFiles.resolver(node: real, upstream: ["nameserver 10.0.0.2\n"]) == real)
        #expect(NameFiles.resolver(node: "nameserver ::1\n" + real, upstream: ["# none\n"]) == real)
        #expect(
            NameFiles.resolver(node: stub, upstream: ["nameserver 127.0.0.1\n", "nameserver 127.0.0.1\n" + real])
                == real
        )
        for upstream in [[], ["nameserver 127.0.0.1\n"]] {
            let left = NameFiles.resolver(node: stub, upstream: upstream).split(separator: "\n")
            #expect(
                left.count == 3 && left[0].contains("loopback") && left[1...] == ["options edns0", "search example"]
            )
        }
    }

    @Test func `Mounts nest in whatever order they are given`() {
        let targets = ["/data/in/deep", "/b", "/data//in/", "/a", "/data"]
        let mounts = targets.map { RuntimeSpecification.Mount(destination: $0, type: "bind", source: "/", options: []) }
        #expect(
            BundleBuilder.sortedByDepth(mounts).map(\.destination) == [
                "/b", "/a", "/data", "/data//in/", "/data/in/deep",
            ]
        )
    }

    @Test func aSearchDomainComesBeforeThoseOfTheNode() {
        let file = "domain old.org\nnameserver S\nsearch a.org b.org\n"
        #expect(NameFiles.resolver(file, searchingFirst: "godwit") == "nameserver S\nsearch godwit a.org b.org\n")
        #expect(NameFiles.resolver("nameserver S\n", searchingFirst: "godwit") == "nameserver S\nsearch godwit\n")
    }
}
