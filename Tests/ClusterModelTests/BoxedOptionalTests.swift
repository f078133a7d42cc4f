import JobModel
import Foundation
import Testing

struct BoxedOptionalTests {
    private struct Holder: Codable, Equatable {
        @BoxedOptional var words: [String]?
    }

    @Test(arguments: [(nil, "{}"), ([], #"{"words":[]}"#), (["a"], #"{"words":["a"]}"#)] as [([String]?, String)])
    func itIsStoredAsAPlainOptional(words: [String]?, json: String) throws {
        let written = try JSONEncoder().encode(Holder(words: words))
        #expect(String(decoding: written, as: UTF8.self) == json)
        #expect(try JSONDecoder().decode(Holder.self, from: written) == Holder(words: words))
    }

    @Test func nullIsReadAsNil() throws {
        #expect(try JSONDecoder().decode(Holder.self, from: Data(#"{"words":null}"#.utf8)).words == nil)
    }

    @Test func aCopyDoesNotSeeAChange() {
        let first = Holder(words: ["a"])
        var second = first
        second.words?.append("b")
        #expect(first.words == ["a"])
        #expect(second.words == ["a", "b"])
        #expect(first != second)
    }

    @Test func itTakesOneWord() {
        #expect(MemoryLayout<BoxedOptional<JobSpecification>>.size == MemoryLayout<Int>.size)
    }
}
