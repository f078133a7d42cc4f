import JobModel
import Testing

struct SensitiveFieldTests {
    private func job(file: String, token: String) -> JobSpecification {
        var job = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/r"))
        job.files.inputs = [InputFile(.text(file), target: "/f"), InputFile(.node(path: "/n"), target: "/n")]
        job.extraKeys["token"] = ExtraKey(token, version: 11, isPrivate: true)
        return job
    }

    @Test func `Texts go to the fields that their layout names, in any order`() {
        var stored = job(file: "", token: "")
        #expect(stored.sensitiveLayout.map(\.kind) == [.inputs, .extraKeys])
        let fits = stored.setSensitiveFields(["t", "f"], layout: stored.sensitiveLayout.reversed())
        #expect(fits)
        #expect(stored == job(file: "f", token: "t"))
    }

    @Test func `A kind that was not encrypted keeps its text`() {
        var stored = job(file: "plain", token: "")
        stored.setSensitiveFields(["t"], layout: stored.layout(of: [.extraKeys]))
        #expect(stored == job(file: "plain", token: "t"))
    }

    @Test func `Texts that do not fit change nothing`() {
        var stored = job(file: "", token: "")
        var other = stored
        other.files.inputs.append(InputFile(.text(""), target: "/g"))
        other.extraKeys = [:]
        let fits = [
            stored.setSensitiveFields(["f"], layout: stored.sensitiveLayout),
            stored.setSensitiveFields(["f", "g"], layout: other.sensitiveLayout),
        ]
        #expect(fits == [false, false])
        #expect(stored == job(file: "", token: ""))
    }
}
