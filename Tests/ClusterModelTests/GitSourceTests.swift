import JobModel
import Testing

struct GitSourceTests {
    private static let url = "https://example.org:8443/a/b.git"

    @Test(
        arguments: [
            ("", nil, nil), ("#", nil, nil), ("#main", "main", nil), ("#:app", nil, "app"), ("#v1:", "v1", nil),
            ("#refs/pull/7/head:./a//b/", "refs/pull/7/head", "a/b"), ("#größe:a:b c", "größe", "a:b c"),
        ] as [(String, String?, String?)]
    )
    func readsDockersFragments(fragment: String, reference: String?, folder: String?) throws {
        let source = try GitSource(text: Self.url + fragment)
        #expect(source.repository == Self.url)
        #expect(source.reference == reference)
        #expect(source.folder == folder)
        #expect(try GitSource(text: source.description) == source)
    }

    @Test(arguments: [
        "", "/srv/a.git", "file:///srv/a.git", "ext::true", "ssh://example.org/a", "git@example.org:a", "git://a/b",
        "--upload-pack=true", "https:///a", "https://ada:hunter2@example.org/a", "https://example.org/a?hunter2",
        "https://example.org/a b", "https://*.org/a", "https://a=b/c", url + "#--depth=1", url + "#+main", url + "#a*",
        url + "#a^{}", url + "#a..b", url + "#a\nb", url + "#main:../a", url + "#main:a\0",
    ])
    func refusesAnythingElseWithoutQuotingIt(text: String) {
        let error = #expect(throws: GitError.self) { try GitSource(text: text) }
        #expect(error?.description.contains("hunter2") == false)
    }

    @Test func onlyAFullIDIsACommit() throws {
        let id = String(repeating: "0a", count: 20)
        #expect(try GitSource(text: "\(Self.url)#\(id)").commit == id)
        #expect(try GitSource(text: "\(Self.url)#\(id.prefix(12))").commit == nil)
    }
}
