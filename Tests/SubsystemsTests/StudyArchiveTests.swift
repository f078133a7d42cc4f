import Testing

@testable import Files

struct StudyArchiveTests {
    private static let type = #"multipart/related; type="application/dicom; transfer-syntax=*"; boundary="edge""#
    private static let body = Array("--edge\r\nA: b\r\n\r\none\r\n--ed\r\n--edge\r\n\r\ntwo\r\n--edge--".utf8)

    @Test func `The archive does not depend on where the body is split, and is complete only at its end`() throws {
        var whole = try StudyArchive(contentType: Self.type)
        let expected = try whole.convert(Self.body)
        #expect(String(decoding: expected.filter { $0 != 0 }, as: UTF8.self) == "one\r\n--edtwo")
        for split in Self.body.indices {
            var archive = try StudyArchive(contentType: Self.type)
            var bytes = try archive.convert(Array(Self.body[..<split]))
            #expect(!archive.isComplete)
            bytes += try archive.convert(Array(Self.body[split...]))
            #expect(archive.isComplete)
            #expect(bytes == expected)
        }
    }
}
