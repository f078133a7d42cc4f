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
        ]
        for file in files { #expect(try TextDecoder.read(file) == Self.text) }
        #expect(try TextDecoder.read([]) == "")
    }

    @Test(arguments: [
        ("a: 1\r\nb: |\r\n  x\r\n", "a: 1\nb: |\n  x\n"), ("a: 1\rb: 2\r", "a: 1\nb: 2\n"), ("a\r\n\r\nb", "a\n\nb"),
        ("A=1\r\r\nB=2\r\r\n", "A=1\nB=2\n"),
        ("a: x\u{A0}y\u{200B}\rz\r\n", "a: x\u{A0}y\u{200B}\rz\n"),
    ])
    func onlyLineEndsChange(saved: String, plain: String) throws {
        #expect(try TextDecoder.read(Array(saved.utf8)) == plain)
    }

    @Test func whatIsNoTextIsRefusedWithItsPlace() {
        let legacy = problem(Array("a: 1\nname: caf".utf8) + [0xE9, 0x0A])
        #expect(legacy?.position == SourcePosition(line: 2, column: 10))
        #expect(legacy?.message == "this is not UTF-8 text; save the file as UTF-8")
        for bytes in [[0xFF, 0xFE, 0x61], [0xFF, 0xFE, 0x00, 0xD8, 0x61, 0x00], utf16(Self.text, isLittle: true)] {
            #expect(problem(bytes)?.message == legacy?.message)
        }
        #expect(problem(Array("a: 1\nb: \0\n".utf8))?.position == SourcePosition(line: 2, column: 4))
    }
}
