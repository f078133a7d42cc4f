import ClusterModel
import Testing

struct URLPartsTests {
    @Test(arguments: [
        ("https://a.example:8443/x/y?q=/z#f", "a.example:8443", "/x/y"), ("http://[::1]", "[::1]", ""),
        ("http://a.example?to=@b.example/x", "a.example", ""), ("http://a.example#@b.example/x", "a.example", ""),
        ("http://a.example/to/http://b.example", "a.example", "/to/http://b.example"),
    ])
    func authorityEndsAtTheFirstDelimiter(text: String, authority: String, path: String) throws {
        let url = try #require(URLParts(http: text))
        #expect(String(url.authority) == authority)
        #expect(String(url.path) == path)
    }

    @Test(arguments: [
        "http://a.example@b.example/", "http:///b.example", "http:/b.example", "http://", "http://?q", "a.example",
        "http://a.example/x y", "http://ä.example", "HTTP://a.example", "ftp://a.example",
    ])
    func guardsRefuseAmbiguousSpellings(text: String) {
        #expect(URLParts(http: text) == nil)
    }

    @Test func otherSchemesKeepEveryCharacter() {
        #expect(URLParts("s3://bucket//a?b#c", scheme: "s3")?.segments == ["bucket", "", "a?b#c"])
        #expect(URLParts("xs3://bucket", scheme: "s3") == nil)
    }
}
