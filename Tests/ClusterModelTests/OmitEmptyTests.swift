import Foundation
import JobModel
import Testing

struct OmitEmptyTests {
    private struct Holder: Codable, Equatable {
        @OmitEmpty var isSet = false
        @OmitEmpty var words: [String] = []
        @OmitEmpty var counts: [String: Int] = [:]
    }

    @Test func `Only values that are not empty are stored`() throws {
        let holders = [Holder(), Holder(isSet: true), Holder(words: ["a"]), Holder(counts: ["a": 0])]
        let written = try holders.map { try JSONEncoder().encode($0) }
        let expected = ["{}", #"{"isSet":true}"#, #"{"words":["a"]}"#, #"{"counts":{"a":0}}"#]
        #expect(written.map { String(decoding: $0, as: UTF8.self) } == expected)
        #expect(try written.map { try JSONDecoder().decode(Holder.self, from: $0) } == holders)
    }

    @Test(arguments: [#"{"isSet":null,"words":null}"#, #"{"isSet":false,"words":[],"counts":{}}"#])
    func `Null and an explicit empty value are read as empty`(json: String) throws {
        #expect(try JSONDecoder().decode(Holder.self, from: Data(json.utf8)) == Holder())
    }
}
