import ClusterState
import JobModel
import Testing

/// Which images the rules allow.
struct ImageRuleTests {
    private static let key = "-----BEGIN PUBLIC KEY-----"

    private func command(_ rule: ImageRule) -> Command { .access(.setImageRule(rule, by: Bench.user, time: .epoch)) }

    @Test func `The most specific rule applies, by whole names`() throws {
        var bench = Bench()
        func scope(_ image: JobSpecification.ImageSource, upload: String? = nil) -> String? {
            let job = Bench.specification { ($0.image, $0.files.imageDigest) = (image, upload) }
            do { return try bench.state.access.imageRule(for: job)?.scope } catch { return "refused" }
        }
        #expect(scope(.registry(reference: "docker://any")) == nil)
        for scope in ["r.org/team", "r.org/team/secure", "docker.io/library", "localhost:5000", "/srv/images"] {
            bench.apply(command(ImageRule(scope)))
        }
        let rows = [
            "docker://r.org/team/a:1": "r.org/team", "docker://R.org/team/secure/a": "r.org/team/secure",
            "docker://debian:12": "docker.io/library", "docker://index.docker.io/debian": "docker.io/library",
            "docker://localhost:5000/a": "localhost:5000", "docker://r.org/team2/a": "refused",
            "docker://r.org:444/team/a": "refused", "docker://r.org.evil.org/team/a": "refused",
            "docker://r.org/team/../x": "refused", "docker://someone/debian": "refused", "oci:/srv/images/a": "refused",
        ]
        for (reference, expected) in rows {
            #expect(scope(.registry(reference: reference)) == expected, "\(reference)")
        }
        #expect(scope(.rootArchive(path: "/srv/images/a.tar")) == "/srv/images")
        #expect(scope(.rootArchive(path: "/srv/images/a.tar"), upload: "00") == "refused")
        #expect(scope(.rootFolder(path: "/srv/images/../a")) == "refused")
    }

    @Test(arguments: [
        ImageRule(""), ImageRule("debian"), ImageRule("r.org/"), ImageRule("r.org/a:1"), ImageRule("https://r.org"),
        ImageRule("/srv/../a"), ImageRule("/srv", key: key), ImageRule("r.org", key: "secret"),
        ImageRule("r.org", signatures: "https://s"), ImageRule("r.org", key: key, signatures: "https://s"),
    ])
    func `A rule that would not do what it says is refused`(rule: ImageRule) {
        var bench = Bench()
        #expect(bench.refusal(command(rule))?.code == .invalid)
    }
}
