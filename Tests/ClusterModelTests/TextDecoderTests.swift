import JobModel
import Testing

/// A file means the same however people, editors and Windows saved it.
struct TextDecoderTests {
    private static let text = "name: é\nlist:\n  - a b\n"

    private func utf16(_ text: String, isLittle: Bool) -> [UInt8] {
        text.utf16.flatMap { isLittle ? [UInt8($0 & 0xFF), UInt8($0 >> 8)] : [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
    }

    private func problem(_ bytes: [UInt8]) -> DocumentProblem? {
        do throws(DocumentProblem) {
            _ = try TextDecoder.read(bytes)
            return nil
        } catch {
            return error
        }
    }

    @Test func everyEncodingGivesTheSameText() throws {
        let files = [
            Array(Self.text.utf8), [0xEF, 0xBB, 0xBF] + Array(Self.text.utf8),
            utf16("\u{FEFF}" + Self.text, isLittle: true), utf16("\u{FEFF}" + Self.text, isLittle: false),
            utf16(Self.text, isLittle: true), utf16(Self.text, isLittle: false),
        ]
        for file in files { #expect(try TextDecoder.read(file) == Self.text) }
        #expect(try TextDecoder.read([]) == "")
    }

    @Test(arguments: [
        ("a: 1\r\nb: |\r\n  x\r\n", "a: 1\nb: |\n  x\n"), ("a: 1\rb: 2\r", "a: 1\nb: 2\n"), ("a\r\n\r\nb", "a\n\nb"),
        ("a:\u{A0}1\n\u{A0}\u{A0}b: x\u{A0}y\n", "a: 1\n  b: x y\n"),
        ("\u{3000}a:\u{2003}1\n\u{202F}- \u{2009}b\u{202F}c\n", " a: 1\n -  b\u{202F}c\n"),
        ("na\u{200B}me: 1\u{FEFF}\n", "name: 1\n"),
        ("\"\\u00A0 \\_\"\n", "\"\\u00A0 \\_\"\n"),
        // The texts of JSON are a program's.
        ("{\"a\":\u{A0}\"x\\\"\u{A0}\u{200B}\"\r\n\u{A0}}", "{\"a\": \"x\\\"\u{A0}\u{200B}\"\n }"),
    ])
    func lineEndsAndSpacesArePlain(saved: String, plain: String) throws {
        #expect(try TextDecoder.read(Array(saved.utf8)) == plain)
    }

    @Test func whatIsNoTextIsRefusedWithItsPlace() {
        let legacy = problem(Array("a: 1\nname: caf".utf8) + [0xE9, 0x0A])
        #expect(legacy?.position == SourcePosition(line: 2, column: 10))
        #expect(legacy?.message == "the text is not UTF-8 here; save the file as UTF-8")
        #expect(problem([0xFF, 0xFE, 0x61])?.message.contains("not valid UTF-16") == true)
        #expect(problem([0xFF, 0xFE, 0x00, 0xD8, 0x61, 0x00])?.message.contains("not valid UTF-16") == true)
        #expect(problem(Array("a: 1\nb: \0\n".utf8))?.position == SourcePosition(line: 2, column: 4))
    }
}
